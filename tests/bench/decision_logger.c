/* SPDX-License-Identifier: Apache-2.0 */
/*
 * decision_logger - the least that a coordinator must do for a decision: takes
 * records over ZeroMQ, forces all that are there with one write, then answers
 * each.  No sessions, no recovery, one replica.
 *
 * usage: decision_logger ENDPOINT FILE     until SIGTERM
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <zmq.h>

enum { BATCH = 512, RECORD = 256, IDENTITY = 64, BLOCK = 4096, FILE_SIZE = 64 << 20 };

typedef struct decision {
    char client[IDENTITY], record[RECORD];
    int client_size, record_size;
} decision_t;

/* Waits for the first, then takes what is there. */
static int receive (void *socket, decision_t *all)
{
    int n = 0;
    while (n < BATCH) {
        decision_t *one = &all[n];
        one->client_size = zmq_recv (socket, one->client, IDENTITY, n ? ZMQ_DONTWAIT : 0);
        if (one->client_size < 0)
            break;
        one->record_size = zmq_recv (socket, one->record, RECORD, 0);
        if (one->record_size < 0 || one->record_size > RECORD || one->client_size > IDENTITY)
            return -1;
        n++;
    }
    return n;
}

static bool force (int file, const decision_t *all, int n)
{
    static char block[BATCH * RECORD + BLOCK];
    static off_t at;
    size_t size = 0;
    for (int i = 0; i < n; i++) {
        memcpy (block + size, all[i].record, (size_t) all[i].record_size);
        size += (size_t) all[i].record_size;
    }
    size = (size + BLOCK - 1) / BLOCK * BLOCK;
    if (at + (off_t) size > FILE_SIZE)
        at = 0;
    bool good = pwrite (file, block, size, at) == (ssize_t) size && fdatasync (file) == 0;
    at += (off_t) size;
    return good;
}

/* Zero-filled and forced beforehand, so that later writes change no metadata.  The zeros leave the
 * kernel's cache, as those of txcoord's log do. */
static int make_file (const char *path)
{
    static const char zeros[1 << 20];
    int file = open (path, O_RDWR | O_CREAT, 0600);
    for (int i = 0; file >= 0 && i < FILE_SIZE / (int) sizeof zeros; i++)
        if (write (file, zeros, sizeof zeros) != (ssize_t) sizeof zeros)
            return -1;
    return file >= 0 && fsync (file) == 0 && posix_fadvise (file, 0, 0, POSIX_FADV_DONTNEED) == 0 ? file : -1;
}

int main (int argc, char **argv)
{
    if (argc != 3) {
        fprintf (stderr, "usage: %s ENDPOINT FILE\n", argv[0]);
        return 2;
    }
    void *socket = zmq_socket (zmq_ctx_new(), ZMQ_ROUTER);
    int file = make_file (argv[2]);
    if (file < 0 || zmq_bind (socket, argv[1])) {
        fprintf (stderr, "%s: %s\n", file < 0 ? argv[2] : argv[1], zmq_strerror (errno));
        return 1;
    }
    static decision_t all[BATCH];
    for (int n; (n = receive (socket, all)) > 0;) {
        if (!force (file, all, n))
            break;
        for (int i = 0; i < n; i++) {
            zmq_send (socket, all[i].client, (size_t) all[i].client_size, ZMQ_SNDMORE);
            zmq_send (socket, "", 0, 0);
        }
    }
    fprintf (stderr, "%s\n", zmq_strerror (errno));
    return 1;
}
