#include "services/tier/s3_client.h"

#include <curl/curl.h>
#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <optional>
#include <pugixml.hpp>
#include <set>
#include <thread>

#include "absl/random/random.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "services/common/base/status.h"
#include "services/common/base/status_fields.h"
#include "services/common/net/curl_setup.h"
#include "services/tier/credentials.h"

namespace fulmar::tier {
namespace {

constexpr absl::Duration kFirstPause = absl::Milliseconds(200), kLongestPause = absl::Seconds(10);
constexpr long kConnectSeconds = 10;
constexpr absl::Duration kLongestSilence = absl::Seconds(30);
constexpr long kReceiveBytes = 64 << 10;  // with one system call

// With capital digits: others would change the signature.
std::string Escape(std::string_view text, std::string_view kept) {
  std::string out;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (absl::ascii_isalnum(byte) || absl::StrContains(kept, c))
      out += c;
    else
      absl::StrAppend(&out, "%", absl::AsciiStrToUpper(absl::StrCat(absl::Hex(byte, absl::kZeroPad2))));
  }
  return out;
}
std::string EscapeKey(std::string_view key) { return Escape(key, "-._~/"); }
std::string EscapeValue(std::string_view value) { return Escape(value, "-._~"); }

// It becomes part of a host name.
bool IsRegion(std::string_view text) { return !text.empty() && Escape(text, "-") == text; }

std::string Digest(const EVP_MD* kind, std::string_view bytes) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest;
  unsigned int size = 0;
  EVP_Digest(bytes.data(), bytes.size(), digest.data(), &size, kind, nullptr);
  return {reinterpret_cast<const char*>(digest.data()), size};
}

size_t TakeBody(char* data, size_t one, size_t count, void* body) {
  static_cast<std::string*>(body)->append(data, one * count);
  // A download hardly ever waits for the network, and a thread with current traffic may be waiting for this processor.
  std::this_thread::yield();
  return one * count;
}

size_t TakeHeader(char* data, size_t one, size_t count, void* headers) {
  const std::string_view line(data, one * count);
  if (const size_t colon = line.find(':'); colon != line.npos) {
    (*static_cast<std::map<std::string, std::string>*>(headers))[absl::AsciiStrToLower(line.substr(0, colon))] =
        absl::StripAsciiWhitespace(line.substr(colon + 1));
  }
  return one * count;
}

bool IsStopped(const S3Options& options) { return options.stopped != nullptr && *options.stopped; }

// S3 keeps a long operation alive with a blank now and then, which is too slow for libcurl's own limit.
struct SilenceWatch {
  bool IsOver() const { return absl::Now() - last_byte > kLongestSilence; }

  const S3Options& options;
  curl_off_t bytes = 0;
  absl::Time last_byte = absl::Now();
};

int EndIfStoppedOrSilent(void* argument, curl_off_t, curl_off_t received, curl_off_t, curl_off_t sent) {
  SilenceWatch& watch = *static_cast<SilenceWatch*>(argument);
  if (std::exchange(watch.bytes, received + sent) != received + sent) watch.last_byte = absl::Now();
  return IsStopped(watch.options) || watch.IsOver() ? 1 : 0;
}

bool HasElement(const std::string& body, const char* name) {
  pugi::xml_document document;
  return document.load_buffer(body.data(), body.size()) && document.child(name);
}

// The storage's own words, where it says some.
std::string ErrorText(const std::string& body) {
  pugi::xml_document document;
  if (!document.load_buffer(body.data(), body.size())) return "";
  const pugi::xml_node error = document.child("Error");
  return error ? absl::StrCat(error.child_value("Code"), ": ", error.child_value("Message")) : "";
}

using Parameter = std::pair<std::string, std::string>;

// How to ask for the page after this one; the name is empty after the last page. Some storages give no token, or know
// only the first version of the call, which has markers.
Parameter PlaceAfter(const pugi::xml_node& page, const std::string& last_key) {
  const std::string token = page.child_value("NextContinuationToken");
  if (!page.child("IsTruncated").text().as_bool(/*def=*/!token.empty())) return {};
  if (!token.empty()) return {"continuation-token", token};
  return {page.child("Marker") || page.child("NextMarker") ? "marker" : "start-after", last_key};
}

struct CurlList {
  ~CurlList() { curl_slist_free_all(list); }
  void Add(const std::string& line) { list = curl_slist_append(list, line.c_str()); }
  curl_slist* list = nullptr;
};

void StartCurl() {
  static const CURLcode started = curl_global_init(CURL_GLOBAL_DEFAULT);
  (void)started;
}

}  // namespace

struct S3Client::Request {
  const char* method;
  std::string key;
  std::vector<Parameter> query;  // sorted by name, as the signature wants it
  std::vector<std::string> headers;
  std::string_view body;
  size_t answer_bytes = 0;       // as far as it is known
  const char* result = nullptr;  // the element without which status 200 only says that the work has begun
};

struct S3Client::Answer {
  long status = 0;
  std::map<std::string, std::string> headers;  // names in lower case
  std::string body;
};

S3Client::S3Client(S3Options options, std::string bucket)
    : options_(std::move(options)), bucket_(std::move(bucket)), curl_((StartCurl(), curl_easy_init())) {}
S3Client::~S3Client() { curl_easy_cleanup(curl_); }

std::string S3Client::UrlOf(const Request& request) const {
  std::string url = UrlOfBucket(options_, bucket_) + EscapeKey(request.key);
  const char* separator = "?";
  for (const auto& [name, value] : request.query) {
    absl::StrAppend(&url, std::exchange(separator, "&"), name, "=", EscapeValue(value));
  }
  return url;
}

// Errors: Unavailable, where another try may help.
absl::StatusOr<S3Client::Answer> S3Client::CallOnce(const Request& request) {
  FULMAR_ASSIGN_OR_RETURN(const Credentials credentials, options_.credentials->Get(absl::Now()));
  CURL* const curl = static_cast<CURL*>(curl_);
  curl_easy_reset(curl);
  CurlList headers;
  // libcurl 7.88 also signs a header that it is told to leave out, so each one here has a value.
  const std::string_view method = request.method;
  headers.Add("x-amz-content-sha256: " + absl::BytesToHexString(Digest(EVP_sha256(), request.body)));
  if (method == "PUT" || method == "POST") headers.Add("Content-Type: application/octet-stream");
  // Buckets with Object Lock ask for it.
  if (!request.body.empty()) headers.Add("Content-MD5: " + absl::Base64Escape(Digest(EVP_md5(), request.body)));
  if (!credentials.session_token.empty()) headers.Add("x-amz-security-token: " + credentials.session_token);
  for (const std::string& header : request.headers) headers.Add(header);
  Answer answer;
  answer.body.reserve(std::min<size_t>(request.answer_bytes, 2 * kPartBytes));
  curl_easy_setopt(curl, CURLOPT_URL, UrlOf(request).c_str());
  curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
  common::SetUpCurl(curl);
  curl_easy_setopt(curl, CURLOPT_BUFFERSIZE, kReceiveBytes);
  curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, kConnectSeconds);
  curl_easy_setopt(curl, CURLOPT_AWS_SIGV4, absl::StrCat("aws:amz:", options_.region, ":s3").c_str());
  curl_easy_setopt(curl, CURLOPT_USERNAME, credentials.access_key.c_str());
  curl_easy_setopt(curl, CURLOPT_PASSWORD, credentials.secret_key.c_str());
  curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers.list);
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, &TakeBody);
  curl_easy_setopt(curl, CURLOPT_WRITEDATA, &answer.body);
  curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, &TakeHeader);
  curl_easy_setopt(curl, CURLOPT_HEADERDATA, &answer.headers);
  curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
  SilenceWatch watch{options_};
  curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, &EndIfStoppedOrSilent);
  curl_easy_setopt(curl, CURLOPT_XFERINFODATA, &watch);
  if (!options_.authority.empty()) curl_easy_setopt(curl, CURLOPT_CAINFO, options_.authority.c_str());
  if (method == "HEAD") curl_easy_setopt(curl, CURLOPT_NOBODY, 1L);
  if (method == "PUT" || method == "POST") {
    curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
    curl_easy_setopt(curl, CURLOPT_POSTFIELDS, request.body.empty() ? "" : request.body.data());
  }
  curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, request.method);
  if (const CURLcode done = curl_easy_perform(curl); done != CURLE_OK) {
    const char* const why = curl_easy_strerror(watch.IsOver() ? CURLE_OPERATION_TIMEDOUT : done);
    const std::string text = absl::StrCat(UrlOfBucket(options_, bucket_), ": ", why);
    if (done != CURLE_PEER_FAILED_VERIFICATION && done != CURLE_SSL_CACERT_BADFILE) return absl::UnavailableError(text);
    return absl::FailedPreconditionError(
        text + "; check the host name, and that AWS_CA_BUNDLE names the file of its certificate authority");
  }
  curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &answer.status);
  return answer;
}

// Unavailable, where another try may help.
absl::Status S3Client::Judge(const Request& request, const Answer& answer) {
  // An upload can also fail in an answer that began as a success. An object is users' bytes, whatever they say.
  const bool is_object = answer.status / 100 == 2 && std::string_view(request.method) == "GET" && !request.key.empty();
  const std::string error = is_object ? "" : ErrorText(answer.body);
  if (answer.status / 100 == 2 && error.empty()) {
    if (request.result == nullptr || HasElement(answer.body, request.result)) return absl::OkStatus();
    return absl::UnavailableError(absl::StrCat("s3://", bucket_, "/", request.key, ": no ", request.result));
  }
  const std::string text = absl::StrCat("s3://", bucket_, "/", request.key, ": ",
                                        error.empty() ? absl::StrCat("status ", answer.status) : error);
  if (answer.status == 404) return absl::NotFoundError(text);
  const auto region = answer.headers.find("x-amz-bucket-region");
  if (region != answer.headers.end() && region->second != options_.region && IsRegion(region->second)) {
    options_.region = region->second;
    return absl::UnavailableError(absl::StrCat(text, "; set AWS_REGION to ", options_.region));
  }
  if (answer.status / 100 == 3)
    return absl::FailedPreconditionError(text +
                                         "; the storage redirects, so correct AWS_ENDPOINT_URL_S3 or AWS_REGION");
  const bool expired = error.starts_with("ExpiredToken:");
  if (expired || answer.status == 401 || answer.status == 403) {
    options_.credentials->Doubt();
    return expired ? absl::UnavailableError(text) : absl::PermissionDeniedError(text);
  }
  if (error.starts_with("InvalidRange:")) return WithReason(absl::InternalError(text), Reason::kRangeBeyondObject);
  const bool later =
      answer.status / 100 != 4 || answer.status == 429 || answer.status == 408 || error.starts_with("RequestTimeout:");
  return later ? absl::UnavailableError(text) : absl::InternalError(text);
}

absl::StatusOr<S3Client::Answer> S3Client::Call(const Request& request) {
  absl::BitGen random;
  const absl::Time end = absl::Now() + options_.patience;
  for (absl::Duration pause = kFirstPause;; pause = std::min(2 * pause, kLongestPause)) {
    absl::StatusOr<Answer> answer = CallOnce(request);
    const absl::Status status = answer.ok() ? Judge(request, *answer) : answer.status();
    if (status.ok()) return answer;
    if (!absl::IsUnavailable(status) || absl::Now() + pause > end || IsStopped(options_)) return status;
    absl::SleepFor(pause * absl::Uniform(random, 0.5, 1.0));
  }
}

absl::StatusOr<uint64_t> S3Client::SizeOf(const std::string& key) {
  absl::StatusOr<Answer> head = Call({"HEAD", key, {}, {}, {}});
  if (absl::IsPermissionDenied(head.status()) || absl::IsInternal(head.status())) {
    FULMAR_RETURN_IF_ERROR(Read(key, 0, 1).status());  // the answer to HEAD has no body that could say why
    head = Call({"HEAD", key, {}, {}, {}});
  }
  FULMAR_ASSIGN_OR_RETURN(const Answer answer, std::move(head));
  const auto length = answer.headers.find("content-length");
  uint64_t size = 0;
  if (length == answer.headers.end() || !absl::SimpleAtoi(length->second, &size)) {
    return absl::InternalError(absl::StrCat("s3://", bucket_, "/", key, ": the answer has no length"));
  }
  return size;
}

absl::StatusOr<std::string> S3Client::Read(const std::string& key, uint64_t offset, uint64_t size) {
  FULMAR_ASSIGN_OR_RETURN(
      Answer answer, Call({"GET", key, {}, {absl::StrCat("Range: bytes=", offset, "-", offset + size - 1)}, {}, size}));
  // HTTP lets a server ignore the range. Alibaba OSS does so whenever the range goes beyond the object's end.
  if (answer.status == 200 && !answer.headers.contains("content-range"))
    return answer.body.substr(std::min<size_t>(offset, answer.body.size()), size);
  if (answer.status != 206 || answer.body.size() > size) {
    return absl::InternalError(absl::StrCat("s3://", bucket_, "/", key, ": asked for ", size, " bytes, got status ",
                                            answer.status, " with ", answer.body.size()));
  }
  return std::move(answer.body);
}

absl::Status S3Client::Write(const std::string& key, const common::File& content) {
  FULMAR_ASSIGN_OR_RETURN(const uint64_t size, content.Size());
  if (size > kPartBytes) return WriteParts(key, content, size);
  std::string bytes(size, '\0');
  FULMAR_ASSIGN_OR_RETURN(const size_t got, content.PRead(0, size, bytes.data()));
  bytes.resize(got);
  return Call({"PUT", key, {}, {}, bytes}).status();
}

absl::StatusOr<std::string> S3Client::WritePart(const std::string& key, const std::string& upload, int number,
                                                std::string_view bytes) {
  FULMAR_ASSIGN_OR_RETURN(const Answer answer,
                          Call({"PUT", key, {{"partNumber", absl::StrCat(number)}, {"uploadId", upload}}, {}, bytes}));
  const auto tag = answer.headers.find("etag");
  if (tag == answer.headers.end()) return absl::InternalError(absl::StrCat("s3://", bucket_, "/", key, ": no ETag"));
  return tag->second;
}

absl::Status S3Client::WriteParts(const std::string& key, const common::File& content, uint64_t size) {
  FULMAR_ASSIGN_OR_RETURN(const Answer begun, Call({"POST", key, {{"uploads", ""}}, {}, {}}));
  pugi::xml_document document;
  document.load_buffer(begun.body.data(), begun.body.size());
  const std::string upload = document.child("InitiateMultipartUploadResult").child_value("UploadId");
  if (upload.empty()) return absl::InternalError(absl::StrCat("s3://", bucket_, "/", key, ": no upload id"));
  std::string parts = "<CompleteMultipartUpload>", bytes;
  absl::Status status;
  for (uint64_t offset = 0; offset < size && status.ok(); offset += kPartBytes) {
    const int number = static_cast<int>(offset / kPartBytes) + 1;
    bytes.resize(std::min(kPartBytes, size - offset));
    const absl::StatusOr<size_t> got = content.PRead(offset, bytes.size(), bytes.data());
    const absl::StatusOr<std::string> tag = got.ok() ? WritePart(key, upload, number, bytes) : got.status();
    status = tag.status();
    if (tag.ok()) absl::StrAppend(&parts, "<Part><PartNumber>", number, "</PartNumber><ETag>", *tag, "</ETag></Part>");
  }
  absl::StrAppend(&parts, "</CompleteMultipartUpload>");
  if (status.ok())
    status = Call({"POST", key, {{"uploadId", upload}}, {}, parts, 0, "CompleteMultipartUploadResult"}).status();
  if (status.ok()) return status;
  // The answer to an earlier try may have been lost.
  if (absl::IsNotFound(status)) {
    if (const absl::StatusOr<uint64_t> there = SizeOf(key); there.ok() && *there == size) return absl::OkStatus();
  }
  (void)CallOnce({"DELETE", key, {{"uploadId", upload}}, {}, {}});  // else its parts would be kept, and paid for
  return status;
}

absl::Status S3Client::Remove(const std::string& key) {
  const absl::Status removed = Call({"DELETE", key, {}, {}, {}}).status();
  return absl::IsNotFound(removed) ? absl::OkStatus() : removed;
}

absl::StatusOr<std::vector<std::string>> S3Client::List(const std::string& prefix, int page_names) {
  std::set<std::string> keys;
  Parameter place;
  do {
    Request request{"GET", "", {{"delimiter", "/"}, {"list-type", "2"}, {"prefix", prefix}}, {}, {}};
    if (page_names > 0) request.query.emplace_back("max-keys", absl::StrCat(page_names));
    if (!place.first.empty()) request.query.push_back(place);
    std::sort(request.query.begin(), request.query.end());
    FULMAR_ASSIGN_OR_RETURN(const Answer answer, Call(request));
    pugi::xml_document document;
    const pugi::xml_parse_result parsed = document.load_buffer(answer.body.data(), answer.body.size());
    const pugi::xml_node page = document.child("ListBucketResult");
    if (!parsed || !page) return absl::InternalError(absl::StrCat("s3://", bucket_, ": the list cannot be read"));
    for (const pugi::xml_node object : page.children("Contents")) keys.insert(object.child_value("Key"));
    for (const pugi::xml_node folder : page.children("CommonPrefixes")) keys.insert(folder.child_value("Prefix"));
    const Parameter next = PlaceAfter(page, keys.empty() ? "" : *keys.rbegin());
    if (!next.first.empty() && (next.second.empty() || next == place)) {
      return absl::InternalError(absl::StrCat("s3://", bucket_, "/", prefix, ": the storage cuts the list off after ",
                                              keys.size(), " names, and does not give the rest"));
    }
    place = next;
  } while (!place.first.empty());

  std::vector<std::string> names;
  for (const std::string_view key : keys) {
    if (!absl::StartsWith(key, prefix) || key.size() == prefix.size()) continue;  // the folder itself
    names.emplace_back(absl::StripSuffix(key.substr(prefix.size()), "/"));
  }
  std::sort(names.begin(), names.end());
  return names;
}

}  // namespace fulmar::tier
