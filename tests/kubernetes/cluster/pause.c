// The first process of every pod: it holds the namespaces open and reaps orphans.
#include <signal.h>
#include <stddef.h>
#include <sys/wait.h>

int main(void) {
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGCHLD);
    sigaddset(&signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    while (sigwaitinfo(&signals, NULL) != SIGTERM) {
        while (waitpid(-1, NULL, WNOHANG) > 0) {}
    }
}
