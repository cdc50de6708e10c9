// The client of all benches: a thread and a connection for each client, cheap enough to leave the processors to the stores.
// The access key is in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
// If S3_LOAD_AUTHORITY names a PEM file, it uses TLS and trusts that authority.
//
// Prints the operations that succeeded, those that failed, and the seconds until the last one ended.
#define _GNU_SOURCE
#include <ctype.h>
#include <err.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <time.h>

#include "request.h"

#define USAGE "usage: s3-load OPERATION PREFIX BYTES KEYS CLIENTS SECONDS IPV4:PORT..."
#define BUCKET "/bench"

enum { PART_BYTES = 8 << 20, PAGE_KEYS = 1000, ENTRY_BYTES_MIN = 100, FAILURES_MAX = 100, CLIENTS_MAX = 1024, ID_BYTES = 1536 };
// The AWS CLI keeps ten parts in flight.
enum { LANES_MAX = 10, PARTS_MAX = 1024 };

struct operation {
  const char *name;
  bool (*run)(struct connection *connection, const char *path);
  // The run lasts until the time is over, until every key has had its turn, or both.
  bool is_timed, covers_keys;
  // Whether each client has LANES_MAX connections instead of one.
  bool is_parallel;
};

struct multipart {
  const char *path;
  char id[ID_BYTES], etags[PARTS_MAX][ETAG_BYTES];
  size_t count;
  atomic_size_t started;
  // A connection on which a part has failed, or NULL.
  struct connection *_Atomic failed;
};

// A thread that uploads parts.
struct lane {
  struct multipart *parts;
  struct connection *connection;
  pthread_t thread;
};

static struct {
  const struct operation *operation;
  const char *prefix;
  size_t bytes, keys;
  int lanes;
  double start, deadline;
} job;
static atomic_size_t started, succeeded, failed;
static _Atomic uint64_t next_serial;

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

// A store may have made the bucket during an attempt that it reported as failed.
static bool make_bucket(struct connection *connection, const char *path) {
  (void)path;
  int status = perform(connection, (struct request){.method = "PUT", .path = BUCKET});
  return status == 200 || status == 409;
}

static bool upload(struct connection *connection, const char *path, const char *query, size_t length, enum signing signing) {
  struct request request = {
      .method = "PUT", .path = path, .query = query, .length = length, .serial = next_serial++, .signing = signing};
  return perform(connection, request) / 100 == 2;
}

static bool download(struct connection *connection, const char *path, enum signing signing) {
  struct request request = {.method = "GET", .path = path, .signing = signing};
  return perform(connection, request) == 200 && connection->response.length == job.bytes;
}

static bool put(struct connection *connection, const char *path) { return upload(connection, path, NULL, job.bytes, SIGN_HEAD); }

static bool put_signed(struct connection *connection, const char *path) {
  return upload(connection, path, NULL, job.bytes, SIGN_PAYLOAD);
}

static bool put_plain(struct connection *connection, const char *path) { return upload(connection, path, NULL, job.bytes, BEARER); }

static bool get(struct connection *connection, const char *path) { return download(connection, path, SIGN_HEAD); }

static bool get_plain(struct connection *connection, const char *path) { return download(connection, path, BEARER); }

static bool head(struct connection *connection, const char *path) {
  return perform(connection, (struct request){.method = "HEAD", .path = path}) == 200;
}

static bool delete_key(struct connection *connection, const char *path) {
  return perform(connection, (struct request){.method = "DELETE", .path = path}) == 204;
}

static bool list(struct connection *connection, const char *path) {
  (void)path;
  char query[256];
  snprintf(query, sizeof query, "list-type=2&max-keys=%d&prefix=%s", PAGE_KEYS, job.prefix);
  return perform(connection, (struct request){.method = "GET", .path = BUCKET, .query = query}) == 200 &&
         connection->response.length >= ENTRY_BYTES_MIN * (job.keys < PAGE_KEYS ? job.keys : PAGE_KEYS);
}

// Writes the upload's ID, percent-encoded.
static bool begin_multipart(struct connection *connection, const char *path, char id[ID_BYTES]) {
  if (perform(connection, (struct request){.method = "POST", .path = path, .query = "uploads="}) != 200) return false;
  const char *next = strstr(connection->response.text, "<UploadId>");
  if (!next) return false;
  size_t length = 0;
  for (next += strlen("<UploadId>"); *next && *next != '<' && length + sizeof "%00" <= ID_BYTES; next++) {
    unsigned char byte = *next;
    length += sprintf(id + length, isalnum(byte) || strchr("-._~", byte) ? "%c" : "%%%02X", byte);
  }
  return length > 0 && *next == '<';
}

// Uploads the next part until none is left.
static void *run_lane(void *argument) {
  const struct lane *lane = argument;
  struct multipart *parts = lane->parts;
  for (size_t index = parts->started++; index < parts->count && !parts->failed; index = parts->started++) {
    char query[ID_BYTES + 64];
    size_t left = job.bytes - index * PART_BYTES;
    snprintf(query, sizeof query, "partNumber=%zu&uploadId=%s", index + 1, parts->id);
    if (!upload(lane->connection, parts->path, query, left < PART_BYTES ? left : PART_BYTES, SIGN_HEAD)) parts->failed = lane->connection;
    strcpy(parts->etags[index], lane->connection->response.etag);
  }
  return NULL;
}

static bool complete_multipart(struct connection *connection, const struct multipart *parts) {
  char query[ID_BYTES + 64], *text;
  size_t length;
  FILE *document = open_memstream(&text, &length);
  if (!document) err(EX_OSERR, "open_memstream");
  fputs("<CompleteMultipartUpload xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">", document);
  for (size_t index = 0; index < parts->count; index++) {
    fprintf(document, "<Part><PartNumber>%zu</PartNumber><ETag>%s</ETag></Part>", index + 1, parts->etags[index]);
  }
  fputs("</CompleteMultipartUpload>", document);
  fclose(document);
  snprintf(query, sizeof query, "uploadId=%s", parts->id);
  struct request completion = {.method = "POST", .path = parts->path, .query = query, .body = text, .length = length};
  bool is_complete = perform(connection, completion) == 200 && !strstr(connection->response.text, "<Error>");
  free(text);
  return is_complete;
}

// Keeps a part in flight on each of the client's connections. The first connection gets the response that explains a failure.
static bool put_multipart(struct connection *connections, const char *path) {
  struct multipart parts = {.path = path, .count = (job.bytes + PART_BYTES - 1) / PART_BYTES};
  struct lane lanes[LANES_MAX];
  if (parts.count > PARTS_MAX) errx(EX_USAGE, "more than %d parts", PARTS_MAX);
  if (!begin_multipart(connections, path, parts.id)) return false;
  for (int index = 0; index < job.lanes; index++) {
    lanes[index] = (struct lane){.parts = &parts, .connection = &connections[index]};
    if (pthread_create(&lanes[index].thread, NULL, run_lane, &lanes[index])) errx(EX_OSERR, "cannot start a thread");
  }
  for (int index = 0; index < job.lanes; index++) pthread_join(lanes[index].thread, NULL);
  const struct connection *failed = parts.failed;
  if (failed) connections->response = failed->response;
  return !failed && complete_multipart(connections, &parts);
}

static const struct operation OPERATIONS[] = {
    {"bucket", make_bucket, .covers_keys = true},
    {"put", put, .is_timed = true, .covers_keys = true},
    {"put-plain", put_plain, .is_timed = true, .covers_keys = true},
    {"put-signed", put_signed, .is_timed = true, .covers_keys = true},
    {"put-multipart", put_multipart, .is_timed = true, .covers_keys = true},
    {"put-parallel", put_multipart, .is_timed = true, .covers_keys = true, .is_parallel = true},
    {"get", get, .is_timed = true},
    {"get-once", get, .covers_keys = true},
    {"get-plain", get_plain, .is_timed = true},
    {"head", head, .is_timed = true},
    {"list", list, .is_timed = true},
    {"delete", delete_key, .covers_keys = true},
};

static const struct operation *find_operation(const char *name) {
  for (size_t index = 0; index < sizeof OPERATIONS / sizeof *OPERATIONS; index++) {
    if (strcmp(OPERATIONS[index].name, name) == 0) return &OPERATIONS[index];
  }
  errx(EX_USAGE, "unknown operation %s", name);
}

static bool is_due(size_t number) {
  if (failed >= FAILURES_MAX) return false;
  return (job.operation->covers_keys && number < job.keys) || (job.operation->is_timed && now() < job.deadline);
}

static void *run_client(void *host) {
  struct connection *connection = calloc(job.lanes, sizeof *connection);
  if (!connection) err(EX_OSERR, "calloc");
  for (int index = 0; index < job.lanes; index++) {
    connection[index].host = host;
    connection[index].socket = -1;
  }
  for (size_t number = started++; is_due(number); number = started++) {
    char path[256];
    snprintf(path, sizeof path, BUCKET "/%s%08zu", job.prefix, number % job.keys);
    if (job.operation->run(connection, path)) {
      succeeded++;
    } else if (failed++ == 0) {
      const struct response *response = &connection->response;
      warnx("%s %s: status %d, %zu bytes: %.300s", job.operation->name, path, response->status, response->length, response->text);
    }
  }
  free(connection);
  return NULL;
}

int main(int count, char **arguments) {
  if (count < 8) errx(EX_USAGE, USAGE);
  if (!getenv("AWS_ACCESS_KEY_ID") || !getenv("AWS_SECRET_ACCESS_KEY")) errx(EX_USAGE, "no access key in the environment");
  job.operation = find_operation(arguments[1]);
  job.lanes = job.operation->is_parallel ? LANES_MAX : 1;
  job.prefix = arguments[2];
  job.bytes = strtoul(arguments[3], NULL, 10);
  job.keys = strtoul(arguments[4], NULL, 10);
  int clients = atoi(arguments[5]), host_count = count - 7;
  char **hosts = arguments + 7;
  if (job.keys == 0 || clients < 1 || clients > CLIENTS_MAX) errx(EX_USAGE, USAGE);
  prepare_noise();
  const char *authority = getenv("S3_LOAD_AUTHORITY");
  if (authority) prepare_tls(authority);

  pthread_t threads[CLIENTS_MAX];
  job.start = now();
  job.deadline = job.start + atof(arguments[6]);
  for (int index = 0; index < clients; index++) {
    if (pthread_create(&threads[index], NULL, run_client, hosts[index % host_count])) errx(EX_OSERR, "cannot start a thread");
  }
  for (int index = 0; index < clients; index++) pthread_join(threads[index], NULL);
  printf("%zu %zu %.6f\n", (size_t)succeeded, (size_t)failed, now() - job.start);
  return failed > 0;
}
