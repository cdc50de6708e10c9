// The block function of MD5 (RFC 1321 section 3.4) for several messages at once, one in each lane of a vector. Each
// step depends on the previous one, so a single message leaves most of a processor idle. No library in Debian offers
// this.
//
// Single messages, and the final blocks of all messages, use libcrypto's low-level MD5 functions. Only these expose
// their state, and they also work on hosts that are restricted to FIPS algorithms.
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/md5.h>
#include <stdlib.h>
#include <string.h>

#include "clinux.h"

struct CLinuxMD5 {
  MD5_CTX context;
};

#if defined(__x86_64__)
typedef uint32_t Lanes __attribute__((vector_size(4 * CLINUX_MD5_LANES)));

// The integer part of 2^32 * |sin(step + 1)|.
static const uint32_t SINES[64] = {
    0xd76aa478, 0xe8c7b756, 0x242070db, 0xc1bdceee, 0xf57c0faf, 0x4787c62a, 0xa8304613, 0xfd469501,
    0x698098d8, 0x8b44f7af, 0xffff5bb1, 0x895cd7be, 0x6b901122, 0xfd987193, 0xa679438e, 0x49b40821,
    0xf61e2562, 0xc040b340, 0x265e5a51, 0xe9b6c7aa, 0xd62f105d, 0x02441453, 0xd8a1e681, 0xe7d3fbc8,
    0x21e1cde6, 0xc33707d6, 0xf4d50d87, 0x455a14ed, 0xa9e3e905, 0xfcefa3f8, 0x676f02d9, 0x8d2a4c8a,
    0xfffa3942, 0x8771f681, 0x6d9d6122, 0xfde5380c, 0xa4beea44, 0x4bdecfa9, 0xf6bb4b60, 0xbebfbc70,
    0x289b7ec6, 0xeaa127fa, 0xd4ef3085, 0x04881d05, 0xd9d4d039, 0xe6db99e5, 0x1fa27cf8, 0xc4ac5665,
    0xf4292244, 0x432aff97, 0xab9423a7, 0xfc93a039, 0x655b59c3, 0x8f0ccc92, 0xffeff47d, 0x85845dd1,
    0x6fa87e4f, 0xfe2ce6e0, 0xa3014314, 0x4e0811a1, 0xf7537e82, 0xbd3af235, 0x2ad7d2bb, 0xeb86d391,
};
static const int ROTATIONS[4][4] = {{7, 12, 17, 22}, {5, 9, 14, 20}, {4, 11, 16, 23}, {6, 10, 15, 21}};
static const int FIRST_WORDS[4] = {0, 1, 5, 0};
static const int WORD_STRIDES[4] = {1, 5, 3, 7};

// Prevents the compiler from reassociating a sum, which would put more additions on the critical path between steps.
#define SETTLE(sum) __asm__("" : "+x"(sum))
#define WITH_VECTORS __attribute__((target("avx2")))
#define INLINE WITH_VECTORS static inline __attribute__((always_inline))

// Loads eight words of each message, so that words[n] holds the n-th word of all. Three perfect shuffles transpose the
// 8 by 8 matrix.
INLINE void load(Lanes words[8], const uint8_t *bytes, size_t stride) {
#pragma unroll
  for (int lane = 0; lane < 8; lane++) memcpy(&words[lane], bytes + lane * stride, sizeof(Lanes));
#pragma unroll
  for (int pass = 0; pass < 3; pass++) {
    Lanes shuffled[8];
#pragma unroll
    for (int row = 0; row < 4; row++) {
      shuffled[2 * row] = __builtin_shufflevector(words[row], words[row + 4], 0, 8, 1, 9, 2, 10, 3, 11);
      shuffled[2 * row + 1] = __builtin_shufflevector(words[row], words[row + 4], 4, 12, 5, 13, 6, 14, 7, 15);
    }
    memcpy(words, shuffled, sizeof shuffled);
  }
}

INLINE void compress(Lanes state[4], const Lanes words[16]) {
  Lanes a = state[0], b = state[1], c = state[2], d = state[3];
#pragma unroll
  for (int step = 0; step < 64; step++) {
    int round = step / 16, rotation = ROTATIONS[round][step % 4];
    Lanes sum = a + SINES[step] + words[(FIRST_WORDS[round] + WORD_STRIDES[round] * step) % 16];
    SETTLE(sum);
    sum += round == 0 ? d ^ (b & (c ^ d)) : round == 1 ? c ^ (d & (b ^ c)) : round == 2 ? b ^ (c ^ d) : c ^ (b | ~d);
    a = d, d = c, c = b;
    b += sum << rotation | sum >> (32 - rotation);
  }
  state[0] += a, state[1] += b, state[2] += c, state[3] += d;
}

INLINE void run(struct CLinuxMD5 *const *digests, int digest_count, const uint8_t *bytes, size_t count) {
  Lanes state[4] = {0}, words[16];
  for (int lane = 0; lane < digest_count; lane++) {
    const MD5_CTX *context = &digests[lane]->context;
    state[0][lane] = context->A, state[1][lane] = context->B, state[2][lane] = context->C, state[3][lane] = context->D;
  }
  for (size_t offset = 0; offset < count; offset += MD5_CBLOCK) {
    load(words, bytes + offset, count);
    load(words + 8, bytes + offset + sizeof(Lanes), count);
    compress(state, words);
  }
  for (int lane = 0; lane < digest_count; lane++) {
    MD5_CTX *context = &digests[lane]->context;
    context->A = state[0][lane], context->B = state[1][lane], context->C = state[2][lane], context->D = state[3][lane];
    uint64_t bits = ((uint64_t)context->Nh << 32 | context->Nl) + 8 * (uint64_t)count;
    context->Nl = (uint32_t)bits, context->Nh = (uint32_t)(bits >> 32);
  }
}

WITH_VECTORS static void run_avx2(struct CLinuxMD5 *const *digests, int digest_count, const void *bytes, size_t count) {
  run(digests, digest_count, bytes, count);
}

// Uses the same vector width as AVX2, but with AVX-512's single instructions for rotation and three-operand logic.
__attribute__((target("avx2,avx512vl"))) static void run_avx512(struct CLinuxMD5 *const *digests, int digest_count,
                                                                const void *bytes, size_t count) {
  run(digests, digest_count, bytes, count);
}
#endif

int clinux_md5_level(void) {
#if defined(__x86_64__)
  return __builtin_cpu_supports("avx512vl") ? 2 : __builtin_cpu_supports("avx2") ? 1 : 0;
#else
  return 0;
#endif
}

void clinux_md5_update_each(struct CLinuxMD5 *const *digests, int digest_count, const void *bytes, size_t count, int level) {
#if defined(__x86_64__)
  bool has_whole_blocks = count % MD5_CBLOCK == 0;
  for (int lane = 0; lane < digest_count; lane++) has_whole_blocks &= digests[lane]->context.num == 0;
  if (level > 0 && digest_count > 1 && has_whole_blocks) {
    (level > 1 ? run_avx512 : run_avx2)(digests, digest_count, bytes, count);
    return;
  }
#endif
  for (int lane = 0; lane < digest_count; lane++) clinux_md5_update(digests[lane], (const uint8_t *)bytes + lane * count, count);
}

struct CLinuxMD5 *clinux_md5_create(void) {
  struct CLinuxMD5 *digest = malloc(sizeof *digest);
  if (digest) MD5_Init(&digest->context);
  return digest;
}

void clinux_md5_update(struct CLinuxMD5 *digest, const void *bytes, size_t count) { MD5_Update(&digest->context, bytes, count); }

void clinux_md5_finish(struct CLinuxMD5 *digest, uint8_t *result) { MD5_Final(result, &digest->context); }

void clinux_md5_free(struct CLinuxMD5 *digest) { free(digest); }
