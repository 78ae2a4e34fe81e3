#include "services/fulmar/secure/secure_command.h"

#include <iostream>
#include <memory>

#include "absl/time/clock.h"
#include "services/fulmar/commands/interruption.h"
#include "services/fulmar/config/process_options.h"
#include "services/fulmar/secure/folder.h"
#include "services/fulmar/secure/kubernetes.h"

namespace fulmar::secure {
namespace {

constexpr char kNameHelp[] = "A DNS name or an address that clients use, for the certificates (may be repeated)";

CLI::App* AddKubernetesOptions(CLI::App& secure, PodRequest& request) {
  CLI::App* const command = secure.add_subcommand(
      "kubernetes", "In a pod: create what is missing of the Secrets NAME-authority, -tls, -users, -admin and -app");
  command->footer("");
  command->add_option("NAME", request.name, "What the names of the Secrets begin with")->required();
  command->add_option("--name", request.names, kNameHelp)->allow_extra_args(false);
  const auto choose = [&request](const std::string& only) {
    request.makes_tls = only == "tls";
    request.makes_users = only == "users";
  };
  command->add_option_function<std::string>("--only", choose, "Make only the certificates, or only the users")
      ->check(CLI::IsMember({"tls", "users"}));
  command->add_option("--account", request.account, "Folder with the service account's token, ca.crt and namespace")
      ->default_val(ZoneOptions().kubernetes_account);
  return command;
}

void AddFolderOptions(CLI::App& command, FolderRequest& request) {
  command.add_option("FOLDER", request.folder, "Where everything is made and kept; required");
  command.add_option("MACHINE", request.change.machines,
                     "HOST or HOST:PORT. One is a single server, and several are peers. By default, this machine");
  command.add_option("--name", request.change.names, kNameHelp)->allow_extra_args(false);
  command.add_option("--replace", request.change.replaced, "The peer whose place the new MACHINE takes");
  command.add_flag("--renew", request.renew, "Renew the certificates although they are not near their end");
  command.add_option("--days", request.change.days, "For how long certificates are valid from now on. At first, 3650")
      ->check(CLI::Range(1, 36'500));
  const auto choose = [&request](const std::string& step) {
    request.authority = step == "add"      ? AuthorityStep::kAdd
                        : step == "switch" ? AuthorityStep::kSwitch
                                           : AuthorityStep::kDrop;
  };
  CLI::Option* const authority = command.add_option_function<std::string>(
      "--authority", choose, "Replace the authority in three steps: add a new one, switch to it, and drop the old one");
  authority->check(CLI::IsMember({"add", "switch", "drop"}));
  for (const char* const name : {"MACHINE", "--name", "--replace", "--renew"}) authority->excludes(name);
  command.footer(
      "Run it again to add machines or names, to renew certificates, or after you have edited FOLDER/acl.yaml.\n"
      "It overwrites no secret and nothing that you have edited, and prints the next commands.");
}

}  // namespace

void AddSecureCommand(CLI::App& app, const std::function<void(const absl::Status&)>& failed) {
  const auto folder = std::make_shared<FolderRequest>();
  const auto pod = std::make_shared<PodRequest>();
  CLI::App* const command = app.add_subcommand(
      "secure",
      "Make the certificates, users and configuration of a secure server or cluster, and a profile for fulmarctl");
  command->require_subcommand(0, 1);
  AddFolderOptions(*command, *folder);
  CLI::App* const kubernetes = AddKubernetesOptions(*command, *pod);
  for (const char* const name : {"FOLDER", "--name", "--replace", "--renew", "--days", "--authority"})
    kubernetes->excludes(command->get_option(name));
  command->callback([failed, folder, pod, kubernetes] {
    if (!kubernetes->parsed() && folder->folder.empty()) throw CLI::RequiredError("FOLDER");
    const Interruption interruption("run the same command again");
    const absl::Status done = kubernetes->parsed() ? SecureKubernetes(*pod, absl::Now(), std::cout)
                                                   : SecureFolder(*folder, absl::Now(), std::cout);
    if (!done.ok()) failed(done);
  });
}

}  // namespace fulmar::secure
