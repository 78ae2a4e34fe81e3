#include "services/http1/request_reader.h"

#include <algorithm>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <limits>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"

namespace fulmar::http1 {

namespace http = boost::beast::http;

namespace {

// Turns the path "http://host/a" into "/a". That host counts instead of the header (RFC 9112, section 3.2.2).
void SplitAbsoluteTarget(RequestHead& head) {
  if (!absl::StartsWithIgnoreCase(head.path, "http://") && !absl::StartsWithIgnoreCase(head.path, "https://")) return;
  const size_t host = head.path.find("//") + 2, end = std::min(head.path.find('/', host), head.path.size());
  std::erase_if(head.headers, [](const auto& header) { return header.first == "host"; });
  head.headers.emplace_back("host", head.path.substr(host, end - host));
  head.path = end < head.path.size() ? head.path.substr(end) : "/";
}

}  // namespace

struct RequestReader::Parser : http::request_parser<http::string_body> {};

RequestReader::RequestReader() : parser_(std::make_unique<Parser>()) {
  parser_->header_limit(kMaxHeadBytes);
  parser_->body_limit(std::numeric_limits<uint64_t>::max());  // ReadBody() has the limit, which depends on the head
}

RequestReader::~RequestReader() = default;

// Beast never sees more than kMaxHeadBytes at once. That also bounds trailers and the heads of chunks, for which it has
// no limit.
RequestReader::Result RequestReader::Step(std::string_view& input) {
  if (input.empty()) return Result::kNeedsMore;
  const std::string_view shown = input.substr(0, kMaxHeadBytes);
  boost::beast::error_code error;
  const size_t used = parser_->put(boost::asio::const_buffer(shown.data(), shown.size()), error);
  input.remove_prefix(used);
  if (error == http::error::header_limit || error == http::error::body_limit) return Result::kTooLarge;
  if (error != http::error::need_more) return error ? Result::kMalformed : Result::kDone;
  return shown.size() == kMaxHeadBytes ? Result::kTooLarge : Result::kNeedsMore;
}

// The head is parsed in one piece, because Beast's limit counts only the part that it has not used yet.
RequestReader::Result RequestReader::ReadHead(std::string& input) {
  if (input.find("\r\n\r\n") == std::string::npos)
    return input.size() < kMaxHeadBytes ? Result::kNeedsMore : Result::kTooLarge;
  std::string_view rest = input;
  const Result result = Step(rest);
  input.erase(0, input.size() - rest.size());
  return result == Result::kNeedsMore ? Result::kMalformed : result;
}

RequestReader::Result RequestReader::ReadBody(std::string& input, size_t max_bytes) {
  if (parser_->content_length().value_or(0) > max_bytes) return Result::kTooLarge;
  std::string_view rest = input;
  Result result = Result::kDone;
  while (result == Result::kDone && !parser_->is_done()) result = Step(rest);
  input.erase(0, input.size() - rest.size());
  return body_bytes() > max_bytes ? Result::kTooLarge : result;
}

RequestHead RequestReader::Head() const {
  const auto& request = parser_->get();
  const std::string target(request.target());
  RequestHead head{.method = std::string(request.method_string()), .path = target.substr(0, target.find('?'))};
  if (head.path.size() < target.size()) head.query = target.substr(head.path.size() + 1);
  for (const auto& field : request)
    head.headers.emplace_back(absl::AsciiStrToLower(std::string(field.name_string())), std::string(field.value()));
  SplitAbsoluteTarget(head);
  if (!parser_->chunked()) head.body_bytes = parser_->content_length().value_or(0);
  head.keep_alive = request.version() >= 11 && parser_->keep_alive();
  return head;
}

std::string RequestReader::TakeBody() { return std::move(parser_->get().body()); }

size_t RequestReader::body_bytes() const { return parser_->get().body().size(); }

bool RequestReader::is_done() const { return parser_->is_done(); }

std::string ReasonPhrase(int status) {
  return std::string(http::obsolete_reason(http::int_to_status(static_cast<unsigned>(status))));
}

}  // namespace fulmar::http1
