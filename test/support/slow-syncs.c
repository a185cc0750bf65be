/*
 * Usage: slow-syncs <control file> <program> [arguments]
 *
 * Runs a program, with this process ID, on a disk that seems slow. The control file holds the milliseconds by
 * which each sync is delayed, and may change at any time. A sync is a call of fsync or fdatasync, or a
 * positioned write to a file that was opened with O_DSYNC.
 *
 * A seccomp filter suspends these calls until a child process lets them continue. Unlike LD_PRELOAD, this
 * also reaches programs that bypass the C library, such as etcd. It needs Linux 5.19, but no privileges.
 */
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* How often a delayed call rereads the control file. */
#define POLL_US 20000

#define SUSPEND(call) \
  BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1), BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF)

static const char *control_file;
static int listener;

/* Returns the number that a scanf format finds in a file, or 0. */
static long read_number(const char *path, const char *format) {
  FILE *file = fopen(path, "r");
  if (file == NULL) return 0;
  long number;
  if (fscanf(file, format, &number) != 1) number = 0;
  fclose(file);
  return number;
}

static long delay_ms(void) { return read_number(control_file, "%ld"); }

static long now_us(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static bool is_sync(const struct seccomp_notif *call) {
  if (call->data.nr == SYS_fsync || call->data.nr == SYS_fdatasync) return true;
  char path[64];
  snprintf(path, sizeof path, "/proc/%u/fdinfo/%d", call->pid, (int)call->data.args[0]);
  return read_number(path, "pos: %*d flags: %lo") & O_DSYNC;
}

static void resume(__u64 id) {
  struct seccomp_notif_resp response = {.id = id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
  /* ENOENT: the caller has been killed. */
  if (ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response) < 0 && errno != ENOENT) err(1, "resume");
}

static _Noreturn void *supervise(void *unused);

/* Sleeps while another thread receives calls. Threads are reused, which saves processor time. */
static void delay(long ms) {
  static _Atomic int threads_awake = 1;
  long start_us = now_us();
  if (--threads_awake == 0) {
    threads_awake++;
    pthread_t thread;
    if (pthread_create(&thread, NULL, supervise, NULL) != 0) errx(1, "no thread");
  }
  for (long left_us; (left_us = start_us + 1000 * ms - now_us()) > 0; ms = delay_ms())
    usleep(left_us < POLL_US ? left_us : POLL_US);
  threads_awake++;
}

static _Noreturn void *supervise(void *unused) {
  (void)unused;
  for (;;) {
    struct seccomp_notif call = {0};
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) < 0) {
      if (errno != ENOENT && errno != EINTR) err(1, "receive");
      continue;
    }
    long ms = delay_ms();
    if (ms > 0 && is_sync(&call)) delay(ms);
    resume(call.id);
  }
}

static int install_filter(void) {
  struct sock_filter rules[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      SUSPEND(SYS_fsync),
      SUSPEND(SYS_fdatasync),
      SUSPEND(SYS_pwrite64),
      SUSPEND(SYS_pwritev),
      SUSPEND(SYS_pwritev2),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
  };
  struct sock_fprog filter = {.len = sizeof rules / sizeof rules[0], .filter = rules};
  if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0) return -1;
  /* As with a real sync, a signal does not interrupt the call. That would restart its delay. */
  int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
  return syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &filter);
}

int main(int count, char **arguments) {
  if (count < 3) errx(2, "usage: slow-syncs <control file> <program> [arguments]");
  control_file = arguments[1];
  listener = install_filter();
  if (listener < 0) err(1, "seccomp");
  pid_t program = getpid(), child = fork();
  if (child < 0) err(1, "fork");
  if (child == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != program) return 0;
    supervise(NULL);
  }
  execvp(arguments[2], arguments + 2);
  err(1, "%s", arguments[2]);
}
