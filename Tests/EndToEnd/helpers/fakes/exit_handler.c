// To be preloaded: registers an exit handler that aborts, as OpenSSL's may when other threads still use the library.
#include <stdlib.h>

__attribute__((constructor)) static void register_handler(void) { atexit(abort); }
