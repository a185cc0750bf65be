/*
 * Usage: slow-link <microseconds> <port> <target port>
 *
 * Relays TCP connections between two local ports, and delays the bytes in each direction by a fixed time. It keeps
 * reading while earlier bytes wait, so the delay does not add up. The timers of Node.js are too coarse for this.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#define CHUNK_BYTES 65536
/* The most chunks that wait in one direction. Beyond this, the sender gets backpressure. */
#define CHUNKS_MAX 64
#define SECOND_NS 1000000000LL

struct chunk {
  long long due_ns;
  ssize_t length;
  char bytes[CHUNK_BYTES];
};

struct direction {
  int from, to;
};

static long long delay_ns;
static struct sockaddr_in target;

static long long now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * SECOND_NS + now.tv_nsec;
}

static struct sockaddr_in local_address(const char *port) {
  return (struct sockaddr_in){AF_INET, htons(atoi(port)), {htonl(INADDR_LOOPBACK)}};
}

/* Forwards one direction until the sender ends it or the receiver is gone. */
static void *forward(void *argument) {
  const struct direction *direction = argument;
  struct chunk *queue = malloc(CHUNKS_MAX * sizeof *queue);
  if (queue == NULL) err(1, "malloc");
  setsockopt(direction->to, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
  size_t received = 0, sent = 0;
  for (bool is_open = true; is_open || sent < received;) {
    const struct chunk *oldest = sent < received ? &queue[sent % CHUNKS_MAX] : NULL;
    long long left_ns = oldest ? oldest->due_ns - now_ns() : 0;
    if (oldest && left_ns <= 0) {
      if (send(direction->to, oldest->bytes, oldest->length, MSG_NOSIGNAL) != oldest->length) break;
      sent++;
      continue;
    }
    struct pollfd input = {is_open && received - sent < CHUNKS_MAX ? direction->from : -1, POLLIN, 0};
    struct timespec timeout = {left_ns / SECOND_NS, left_ns % SECOND_NS};
    if (ppoll(&input, 1, oldest ? &timeout : NULL, NULL) <= 0) continue;
    struct chunk *newest = &queue[received % CHUNKS_MAX];
    newest->length = read(direction->from, newest->bytes, CHUNK_BYTES);
    newest->due_ns = now_ns() + delay_ns;
    if (newest->length > 0) received++;
    else is_open = false;
  }
  shutdown(direction->to, SHUT_WR);
  free(queue);
  return NULL;
}

static void *relay(void *argument) {
  int client = (long)argument, server = socket(AF_INET, SOCK_STREAM, 0);
  if (connect(server, (struct sockaddr *)&target, sizeof target) == 0) {
    struct direction requests = {client, server}, replies = {server, client};
    pthread_t thread;
    if (pthread_create(&thread, NULL, forward, &replies) != 0) errx(1, "no thread");
    forward(&requests);
    pthread_join(thread, NULL);
  }
  close(client);
  close(server);
  return NULL;
}

int main(int count, char **arguments) {
  if (count != 4) errx(2, "usage: slow-link <microseconds> <port> <target port>");
  delay_ns = 1000 * atoll(arguments[1]);
  struct sockaddr_in own = local_address(arguments[2]);
  target = local_address(arguments[3]);
  /* By default, Linux lets a timer expire 50 microseconds late. */
  prctl(PR_SET_TIMERSLACK, 1);
  int listener = socket(AF_INET, SOCK_STREAM, 0);
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
  if (bind(listener, (struct sockaddr *)&own, sizeof own) < 0 || listen(listener, SOMAXCONN) < 0) err(1, "listen");
  for (;;) {
    long client = accept(listener, NULL, NULL);
    if (client < 0) err(1, "accept");
    pthread_t thread;
    if (pthread_create(&thread, NULL, relay, (void *)client) != 0) errx(1, "no thread");
    pthread_detach(thread);
  }
}
