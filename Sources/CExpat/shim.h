#include <expat.h>
#include <stdint.h>

// Expat 2.9 deprecates XML_GetCurrentLineNumber, and earlier versions do not have its replacement.
static inline uint64_t cexpat_line_number(XML_Parser parser) {
#if XML_MAJOR_VERSION > 2 || XML_MINOR_VERSION >= 9
  return XML_GetCurrentLineNumber64(parser);
#else
  return XML_GetCurrentLineNumber(parser);
#endif
}
