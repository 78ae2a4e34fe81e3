#include "services/fulmar/process/temporary_folder.h"

#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <filesystem>

#include "absl/strings/str_cat.h"

namespace fulmar {
namespace {

// Answers with errno, and then with `path`, in which it has filled in the last six characters.
[[noreturn]] void KeepFolder(int connection, std::string path) {
  sigset_t all;
  sigfillset(&all);
  sigprocmask(SIG_SETMASK, &all, nullptr);
  setsid();
  prctl(PR_SET_NAME, "folder-keeper");  // so that whoever kills all servers by name spares it
  const int error = mkdtemp(path.data()) == nullptr ? errno : 0;
  send(connection, &error, sizeof error, 0);
  if (error != 0) _exit(0);
  send(connection, path.data(), path.size(), 0);
  char nothing = 0;
  while (recv(connection, &nothing, 1, 0) < 0 && errno == EINTR) {
  }
  std::error_code ignored;
  std::filesystem::remove_all(path, ignored);
  _exit(0);
}

}  // namespace

absl::StatusOr<std::unique_ptr<TemporaryFolder>> TemporaryFolder::Make() {
  const char* const given = std::getenv("TMPDIR");
  const std::string place = given == nullptr || *given == '\0' ? "/tmp" : given;
  const std::string failure = absl::StrCat("cannot make a folder in '", place, "' (TMPDIR)");
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) return absl::ErrnoToStatus(errno, failure);

  std::unique_ptr<TemporaryFolder> folder(new TemporaryFolder);
  std::string& path = folder->path_;
  path = place + "/fulmar-throwaway-XXXXXX";
  folder->connection_ = ends[0];
  folder->keeper_ = fork();
  if (folder->keeper_ == 0) {
    close(ends[0]);
    KeepFolder(ends[1], path);
  }
  int error = folder->keeper_ < 0 ? errno : EPIPE;  // unless the keeper answers
  close(ends[1]);
  recv(ends[0], &error, sizeof error, 0);
  if (error == 0 && recv(ends[0], path.data(), path.size(), 0) <= 0) error = EPIPE;
  if (error != 0) return absl::ErrnoToStatus(error, failure);
  return folder;
}

TemporaryFolder::~TemporaryFolder() {
  close(connection_);
  if (keeper_ > 0) waitpid(keeper_, nullptr, 0);
}

}  // namespace fulmar
