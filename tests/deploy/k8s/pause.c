// The first process of every pod. It keeps the pod's namespaces alive until it is told to stop.
#include <signal.h>
#include <unistd.h>

static void Stop(int signal_number) {
  (void)signal_number;
  _exit(0);
}

int main(void) {
  signal(SIGTERM, Stop);
  signal(SIGINT, Stop);
  signal(SIGCHLD, SIG_IGN);  // The kernel then reaps the orphans that this process inherits.
  for (;;) pause();
}
