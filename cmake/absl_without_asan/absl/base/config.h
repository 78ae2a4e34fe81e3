// Hides the address sanitizer from Abseil's headers, because the installed library was built without it.
//
// Since 2023, part of the hash tables' code is in that library. Headers that see the sanitizer give the tables another
// layout, and poison free slots that the library fills without unpoisoning them. Our own code, with Abseil's templates
// in it, is still instrumented. But the sanitizer cannot report the use of an erased element while its container keeps
// the memory.
#include_next <absl/base/config.h>

#undef ABSL_HAVE_ADDRESS_SANITIZER
