#ifndef FULMAR_CLASSIC_JSON_TEXT_H_
#define FULMAR_CLASSIC_JSON_TEXT_H_

#include <string>
#include <string_view>

namespace fulmar::classic {

// Appends `text` as a JSON string, quotes included. Bytes that are no UTF-8 become U+FFFD, because clients refuse a
// header with others.
void AppendJsonText(std::string& out, std::string_view text);

}  // namespace fulmar::classic

#endif  // FULMAR_CLASSIC_JSON_TEXT_H_
