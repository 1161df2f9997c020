/* Forwards packets between two network interfaces with a delay. Usage: relay INTERFACE INTERFACE DELAY_US JITTER_US
 *
 * Packet order is preserved. Offload headers are forwarded too, so that large packets are not segmented. On SIGTERM,
 * the relay prints the number of packets that it forwarded and exits. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <linux/if_packet.h>
#include <linux/virtio_net.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define MAX_PACKET_BYTES (70 * 1024)
#define QUEUE_CAPACITY 4096

struct packet {
    long long due_us;
    ssize_t length;
    char *bytes;
};

/* A ring buffer of the delayed packets in one direction. */
struct queue {
    int in_fd, out_fd;
    struct packet packets[QUEUE_CAPACITY];
    unsigned head, count;
    long long last_due_us;
};

static volatile sig_atomic_t stop;
static void on_sigterm(int signal) { (void)signal; stop = 1; }

static long long now_us(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000LL + now.tv_nsec / 1000;
}

static void die(const char *context) {
    perror(context);
    exit(1);
}

static int open_interface(const char *name) {
    int fd = socket(AF_PACKET, SOCK_RAW, htons(ETH_P_ALL));
    if (fd < 0) die("socket");
    int on = 1;
    if (setsockopt(fd, SOL_PACKET, PACKET_VNET_HDR, &on, sizeof on)) die("offload headers");
    if (setsockopt(fd, SOL_PACKET, PACKET_IGNORE_OUTGOING, &on, sizeof on)) die("ignore outgoing packets");
    struct sockaddr_ll address = {
        .sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL), .sll_ifindex = (int)if_nametoindex(name)};
    if (!address.sll_ifindex || bind(fd, (struct sockaddr *)&address, sizeof address)) die(name);
    return fd;
}

static void receive_packet(struct queue *queue, long long delay_us, long long jitter_us) {
    static char bytes[MAX_PACKET_BYTES];
    ssize_t length = recv(queue->in_fd, bytes, sizeof bytes, MSG_DONTWAIT);
    /* Drop the packet if the queue is full, as a real network device would. */
    if (length <= 0 || queue->count == QUEUE_CAPACITY) return;
    long long due_us = now_us() + delay_us + (jitter_us ? random() % jitter_us : 0);
    if (due_us < queue->last_due_us) due_us = queue->last_due_us;
    queue->last_due_us = due_us;
    struct packet *packet = &queue->packets[(queue->head + queue->count++) % QUEUE_CAPACITY];
    packet->due_us = due_us;
    packet->length = length;
    packet->bytes = malloc((size_t)length);
    if (!packet->bytes) die("malloc");
    memcpy(packet->bytes, bytes, (size_t)length);
}

static unsigned long forward_due_packets(struct queue *queue) {
    unsigned long forwarded = 0;
    while (queue->count && queue->packets[queue->head].due_us <= now_us()) {
        struct packet *packet = &queue->packets[queue->head];
        if (send(queue->out_fd, packet->bytes, (size_t)packet->length, 0) >= 0) forwarded++;
        free(packet->bytes);
        queue->head = (queue->head + 1) % QUEUE_CAPACITY;
        queue->count--;
    }
    return forwarded;
}

int main(int argc, char **argv) {
    if (argc != 5) return 2;
    signal(SIGTERM, on_sigterm);
    static struct queue queues[2];
    int fd_a = open_interface(argv[1]), fd_b = open_interface(argv[2]);
    queues[0].in_fd = queues[1].out_fd = fd_a;
    queues[0].out_fd = queues[1].in_fd = fd_b;
    long long delay_us = atoll(argv[3]), jitter_us = atoll(argv[4]);
    unsigned long forwarded = 0;
    while (!stop) {
        long long wait_us = 100000;
        for (int i = 0; i < 2; i++) {
            if (!queues[i].count) continue;
            long long remaining_us = queues[i].packets[queues[i].head].due_us - now_us();
            if (remaining_us < wait_us) wait_us = remaining_us > 0 ? remaining_us : 0;
        }
        struct timespec wait = {.tv_sec = 0, .tv_nsec = wait_us * 1000};
        struct pollfd poll_fds[2] = {
            {.fd = queues[0].in_fd, .events = POLLIN}, {.fd = queues[1].in_fd, .events = POLLIN}};
        if (ppoll(poll_fds, 2, &wait, NULL) < 0 && errno != EINTR) die("poll");
        for (int i = 0; i < 2; i++) {
            if (poll_fds[i].revents & POLLIN) receive_packet(&queues[i], delay_us, jitter_us);
            forwarded += forward_due_packets(&queues[i]);
        }
    }
    printf("%lu\n", forwarded);
    return 0;
}
