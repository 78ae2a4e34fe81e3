#ifndef FULMAR_CLIENT_H_
#define FULMAR_CLIENT_H_

// The C++ client of Fulmar. The manual is docs/cpp-client.md. For every producer and consumer:
//
// Owns:    its connections and threads, and copies of its options. It can be moved; after that, the old object can only
//          be assigned to or destroyed. It does not survive fork().
// Threads: any number of threads may call it at the same time.
// Errors:  are returned as Status or Result. Exceptions from your callbacks are caught and logged.
// End:     the destructor calls Close(). After Close(), calls fail with kClosed. Inside a callback of the same client,
//          both only begin the closing, and return at once.
//
// Later versions add fields to the structs, so name the fields that you initialise. The namespace `internal` is not for
// applications.
#include "fulmar/client/consumer.h"  // IWYU pragma: export
#include "fulmar/client/producer.h"  // IWYU pragma: export

#endif  // FULMAR_CLIENT_H_
