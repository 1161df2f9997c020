// Replaces RocksDB's util/crc32c.cc in tools/rocksdb.sh. RocksDB uses the CRC instruction only in a build that requires
// SSE 4.2, which some virtual machines lack. This file selects it at run time.

#ifdef __x86_64__
#include <cpuid.h>
#endif

#include "util/crc32c.h"

#define Extend ExtendPortable
#include "util/crc32c.cc"
#undef Extend

namespace rocksdb::crc32c {

#ifdef __x86_64__
// Zig's runtime library lacks what __builtin_cpu_supports needs.
static bool HasSse42() {
  unsigned eax, ebx, ecx, edx;
  return __get_cpuid(1, &eax, &ebx, &ecx, &edx) && (ecx & bit_SSE4_2);
}

__attribute__((target("sse4.2,crc32"))) static uint32_t ExtendSse42(uint32_t crc, const char* data, size_t size) {
  uint64_t state = ~crc;
  for (; size >= 8; data += 8, size -= 8) state = __builtin_ia32_crc32di(state, DecodeFixed64(data));
  return ExtendPortable(~static_cast<uint32_t>(state), data, size);
}
#endif

uint32_t Extend(uint32_t crc, const char* data, size_t size) {
#ifdef __x86_64__
  static const bool has_sse42 = HasSse42();
  if (has_sse42) return ExtendSse42(crc, data, size);
#endif
  return ExtendPortable(crc, data, size);
}

}  // namespace rocksdb::crc32c
