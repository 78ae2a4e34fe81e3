#ifndef FULMAR_CLIENT_BASE_PAGES_H_
#define FULMAR_CLIENT_BASE_PAGES_H_

#include <algorithm>
#include <cstddef>
#include <memory>
#include <span>
#include <utility>

namespace fulmar::client::internal {

// Asks the processor for memory that is needed soon. It follows longer runs by itself.
// As a function, GCC would take it for one without effects, and drop its calls.
[[gnu::always_inline]] inline void Prefetch(const void* begin, size_t bytes) {
  constexpr size_t kLine = 64, kMost = 2048;
  const auto* const first = static_cast<const char*>(begin);
  bytes = std::min(bytes, kMost);
  for (size_t at = 0; at < bytes; at += kLine) __builtin_prefetch(first + at);
  __builtin_prefetch(first + bytes);
}

// Hands out neighbouring items of pages with `kItems` each. A page is freed with the last pointer into it, so one item
// that lives long holds a whole page. While pages hold about `max_bytes`, further items are therefore allocated alone.
// Threads: one at a time. Any thread may drop the pointers, also after this object is gone.
template <class T, size_t kItems>
class Pages {
 public:
  explicit Pages(size_t max_bytes) : max_pages_(max_bytes / sizeof(Page) + 2) {}

  // `count` default-initialised items.
  std::shared_ptr<T> Take(size_t count) {
    if (count > left_) {
      if (count > kItems / 4 || pages() >= max_pages_) {
        const std::shared_ptr<T[]> alone = std::unique_ptr<T[]>(new T[count]);
        return {alone, alone.get()};
      }
      page_ = std::make_shared<Page>(token_);
      left_ = kItems;
    }
    return {page_, &page_->items[kItems - std::exchange(left_, left_ - count)]};
  }

  size_t pages() const { return token_.use_count() - 1; }
  // The items of the current page that are still free.
  std::span<const T> rest() const {
    return page_ ? std::span<const T>(page_->items).last(left_) : std::span<const T>();
  }

 private:
  struct Page {
    explicit Page(std::shared_ptr<void> counted) : token(std::move(counted)) {}
    std::shared_ptr<void> token;
    T items[kItems];
  };

  const size_t max_pages_;
  const std::shared_ptr<void> token_ = std::make_shared<char>();  // each page has a copy
  std::shared_ptr<Page> page_;
  size_t left_ = 0;
};

}  // namespace fulmar::client::internal

#endif  // FULMAR_CLIENT_BASE_PAGES_H_
