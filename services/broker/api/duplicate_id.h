#ifndef FULMAR_BROKER_DUPLICATE_ID_H_
#define FULMAR_BROKER_DUPLICATE_ID_H_

#include <string_view>

namespace fulmar::broker {

// In the list of a group's clients, this follows the id of a process that has the same id as another one.
inline constexpr std::string_view kDuplicateIdMark = " (duplicate id)";

}  // namespace fulmar::broker

#endif  // FULMAR_BROKER_DUPLICATE_ID_H_
