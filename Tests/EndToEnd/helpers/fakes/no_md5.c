// To be preloaded: libcrypto as it is where the host allows FIPS's algorithms alone, without an MD5.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <openssl/evp.h>
#include <string.h>

typedef int (*initialise)(EVP_MD_CTX *, const EVP_MD *, ENGINE *);

int EVP_DigestInit_ex(EVP_MD_CTX *context, const EVP_MD *type, ENGINE *engine) {
  if (type && EVP_MD_is_a(type, "MD5")) return 0;
  return ((initialise)dlsym(RTLD_NEXT, "EVP_DigestInit_ex"))(context, type, engine);
}
