#include "services/console/page.h"

#include <string>
#include <string_view>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "services/common/encoding/crc32c.h"
#include "services/common/encoding/gunzip.h"
#include "services/console/page_files.h"

namespace fulmar::console {
namespace {

// The component library writes its theme into style elements, which need the nonce.
constexpr std::string_view kPolicy =
    "default-src 'none'; script-src 'self'; style-src 'self' 'nonce-{nonce}'; connect-src {peers}; "
    "img-src 'self' data:; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

std::string Unpacked(std::string_view file) { return common::Gunzip(file, 16 << 20).value_or(""); }

http1::Response Document(std::string_view html, std::vector<std::string> peers, common::Random& random) {
  peers.insert(peers.begin(), "'self'");
  std::string bytes(16, '\0');
  random.Fill(bytes.data(), bytes.size());
  const std::string nonce = absl::BytesToHexString(bytes);
  return {.headers = {{"Content-Type", "text/html; charset=utf-8"},
                      {"Content-Security-Policy",
                       absl::StrReplaceAll(kPolicy, {{"{nonce}", nonce}, {"{peers}", absl::StrJoin(peers, " ")}})},
                      {"Referrer-Policy", "same-origin"},
                      {"Cache-Control", "no-store"}},
          .body = absl::StrReplaceAll(Unpacked(html), {{"{nonce}", nonce}})};
}

http1::Response Asset(const http1::RequestHead& head, std::string_view file, const char* type) {
  const std::string tag = absl::StrCat("W/\"", common::Crc32c(file), "\"");
  http1::Response response{
      .headers = {{"Content-Type", type}, {"ETag", tag}, {"Cache-Control", "no-cache"}, {"Vary", "Accept-Encoding"}}};
  if (head.Header("if-none-match") == tag) {
    response.status = 304;
  } else if (absl::StrContains(head.Header("accept-encoding"), "gzip")) {
    response.headers.emplace_back("Content-Encoding", "gzip");
    response.body = file;
  } else {
    response.body = Unpacked(file);
  }
  return response;
}

}  // namespace

http1::Response ServePage(const http1::RequestHead& head, const std::vector<std::string>& peers,
                          common::Random& random) {
  const PageFiles files = EmbeddedPageFiles();
  if (files.html.empty()) {
    return http1::ErrorResponse(
        absl::NotFoundError("this program was built without the console's page: run tools/build-console, and build "
                            "again. The HTTP API works without it"));
  }
  if (head.path == "/") return Document(files.html, peers, random);
  if (head.path == "/console.js") return Asset(head, files.script, "text/javascript; charset=utf-8");
  if (head.path == "/console.css") return Asset(head, files.style, "text/css; charset=utf-8");
  if (head.path == "/icon.svg") return Asset(head, files.icon, "image/svg+xml");
  if (head.path == "/licenses.txt") return Asset(head, files.licenses, "text/plain; charset=utf-8");
  return http1::ErrorResponse(
      absl::NotFoundError("there is no such page. The console is at /, and methods of the API take POST"));
}

}  // namespace fulmar::console
