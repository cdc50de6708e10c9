// A SIGBUS handler that blocks selected threads forever instead of terminating the process.
#define _GNU_SOURCE
#include "clinux.h"

#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

struct CLinuxBusFlag {
  atomic_bool is_raised;
};

static _Thread_local struct CLinuxBusFlag *own_flag;
static struct sigaction earlier_action;
static pthread_once_t installation = PTHREAD_ONCE_INIT;

static void handle(int number, siginfo_t *about, void *context) {
  (void)context;
  if (own_flag && about->si_code == BUS_ADRERR) {
    own_flag->is_raised = true;
    for (;;) pause();
  }
  // Restore the previous action and raise the signal again. It is delivered once this handler returns.
  sigaction(number, &earlier_action, NULL);
  raise(number);
}

static void install(void) {
  struct sigaction action = {.sa_sigaction = handle, .sa_flags = SA_SIGINFO};
  sigaction(SIGBUS, &action, &earlier_action);
}

struct CLinuxBusFlag *clinux_bus_flag_create(void) {
  pthread_once(&installation, install);
  struct CLinuxBusFlag *flag = calloc(1, sizeof *flag);
  if (!flag) abort();
  return flag;
}

void clinux_bus_flag_adopt(struct CLinuxBusFlag *flag) { own_flag = flag; }

bool clinux_bus_flag_is_raised(const struct CLinuxBusFlag *flag) { return flag->is_raised; }
