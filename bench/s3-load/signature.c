// AWS signature version 4.
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "request.h"

#define REGION "us-east-1"
#define SCOPE REGION "/s3/aws4_request"
#define SIGNED_HEADERS "host;x-amz-content-sha256;x-amz-date"

void write_hex(const unsigned char digest[DIGEST_BYTES], char hex[HEX_BYTES]) {
  static const char digits[] = "0123456789abcdef";
  for (int index = 0; index < DIGEST_BYTES; index++) {
    *hex++ = digits[digest[index] >> 4];
    *hex++ = digits[digest[index] & 15];
  }
  *hex = 0;
}

static void authenticate(const void *key, size_t key_length, const char *text, unsigned char code[DIGEST_BYTES]) {
  HMAC(EVP_sha256(), key, key_length, (const unsigned char *)text, strlen(text), code, NULL);
}

// Each thread derives the key once a day.
static const unsigned char *signing_key(const char *day) {
  static _Thread_local unsigned char key[DIGEST_BYTES];
  static _Thread_local char key_day[sizeof "YYYYMMDD"];
  if (strcmp(day, key_day) == 0) return key;
  char secret[256];
  snprintf(secret, sizeof secret, "AWS4%s", getenv("AWS_SECRET_ACCESS_KEY"));
  authenticate(secret, strlen(secret), day, key);
  authenticate(key, sizeof key, REGION, key);
  authenticate(key, sizeof key, "s3", key);
  authenticate(key, sizeof key, "aws4_request", key);
  strcpy(key_day, day);
  return key;
}

int write_signature(char *headers, size_t room, const char *host, const struct request *request, const char *payload_hash) {
  char stamp[sizeof "YYYYMMDDThhmmssZ"], day[sizeof "YYYYMMDD"], text[HEAD_BYTES], hex[HEX_BYTES];
  unsigned char digest[DIGEST_BYTES];
  time_t now = time(NULL);
  struct tm date;
  gmtime_r(&now, &date);
  strftime(stamp, sizeof stamp, "%Y%m%dT%H%M%SZ", &date);
  strftime(day, sizeof day, "%Y%m%d", &date);

  snprintf(text, sizeof text, "%s\n%s\n%s\nhost:%s\nx-amz-content-sha256:%s\nx-amz-date:%s\n\n" SIGNED_HEADERS "\n%s",
           request->method, request->path, request->query ? request->query : "", host, payload_hash, stamp, payload_hash);
  write_hex(SHA256((const unsigned char *)text, strlen(text), digest), hex);
  snprintf(text, sizeof text, "AWS4-HMAC-SHA256\n%s\n%s/" SCOPE "\n%s", stamp, day, hex);
  authenticate(signing_key(day), DIGEST_BYTES, text, digest);
  write_hex(digest, hex);
  return snprintf(headers, room,
                  "x-amz-content-sha256: %s\r\nx-amz-date: %s\r\nAuthorization: AWS4-HMAC-SHA256 "
                  "Credential=%.128s/%s/" SCOPE ", SignedHeaders=" SIGNED_HEADERS ", Signature=%s\r\n",
                  payload_hash, stamp, getenv("AWS_ACCESS_KEY_ID"), day, hex);
}
