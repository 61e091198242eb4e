/* SPDX-License-Identifier: Apache-2.0 */
/*
 * frame.h - wire frames: messages of the protocols as bytes.
 *
 * A frame is one encoded `Frame` of txcoord.proto: the messages that leave for
 * one peer together.  A received frame is checked completely before any of its messages is handled.  The
 * memory for this is limited in proportion to the frame's size.
 *
 * Threads: a frame or a reader by one thread at a time.
 */
#ifndef WIRE_FRAME_H
#define WIRE_FRAME_H

#include <stddef.h>

#include "core/protocol/message.h"

enum {
    FRAME_MESSAGES_MAX = 1024,  /* messages of one frame */
    FRAME_BATCH_MAX = 1 << 20,  /* bytes of a frame of two or more messages */
    BODY_MAX = FRAME_MAX - 8192 /* bytes of a message's body; the rest is for the other fields */
};

/* --- writing ------------------------------------------------------------- */

typedef struct frame frame_t;

frame_t *frame_new (void); /* NULL: there is no memory */
void frame_destroy (frame_t **self_p);

/* Appends a message to the frame, and keeps no pointer to it.  `route` is not sent.  TXC_ELIMIT: the frame is
 * full, so send it, reset it and add the message again; if the frame is empty, the message is too large for
 * any frame.  TXC_EINVAL: frame_read would refuse a field, such as a name.  TXC_ENOMEM.  An error leaves the
 * frame unchanged. */
int frame_add (frame_t *self, const msg_t *message);

/* How many messages it holds. */
size_t frame_count (const frame_t *self);

/* The bytes to send; valid until the next add, reset or destroy. */
const void *frame_data (frame_t *self, size_t *size);

/* Empties the frame for reuse, and keeps a moderate amount of its memory. */
void frame_reset (frame_t *self);

/* --- reading ------------------------------------------------------------- */

/* Memory that is used again from frame to frame. */
typedef struct frame_reader frame_reader_t;

frame_reader_t *frame_reader_new (void); /* NULL: there is no memory */
void frame_reader_destroy (frame_reader_t **self_p);

/* Is called for each message in turn.  The message and the data that it points to are valid only during the
 * call; take a reference to keep the body.  The function must not use the same reader. */
typedef void (frame_visit_fn) (void *arg, const msg_t *message);

/* Checks all messages of a frame, then visits them in order.  TXC_OK; or, with none of them visited,
 * TXC_ECORRUPT: not well formed, or a field out of its bounds; TXC_EVERSION: of a version that is not read
 * (base/version.h); TXC_ELIMIT: too large, or decoding would exceed the frame's budget of memory.
 * TXC_ENOMEM: no memory for a body; the messages from that one on were not visited (as if lost on the
 * way). */
int frame_reader_read (frame_reader_t *self, const void *bytes, size_t size, frame_visit_fn *visit,
                       void *arg);

/* The same, with a reader of its own for this one frame: for tools and tests. */
int frame_read (const void *bytes, size_t size, frame_visit_fn *visit, void *arg);

#endif
