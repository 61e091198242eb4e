/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "net/secure.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"

enum { KEY_BYTES = 32, ADDRESS_MAX = 63 };

static void s_set (socket_t *socket, int option, const char *text)
{
    int rc = zmq_setsockopt (socket->zmq, option, text, strlen (text));
    ASSERT (rc == 0);
}

/* --- sockets -------------------------------------------------------------------------- */

int secure_listen (secure_t *self, void *context, const net_config_t *config, socket_t *listener, bool tcp,
                   errinfo_t *error)
{
    bool keys = self && tcp;

    /* Without a handler, libzmq would admit every key.  So the handler is bound before any endpoint is. */
    if (keys && !self->zap) {
        self->zap = socket_new (context, ZMQ_REP, config, error);
        if (!self->zap)
            return TXC_EIO;
        int rc = zmq_bind (self->zap->zmq, "inproc://zeromq.zap.01");
        ASSERT (rc == 0);
    }

    /* An endpoint keeps the options with which it was bound. */
    socket_set_int (listener, ZMQ_CURVE_SERVER, keys);
    if (!keys)
        return TXC_OK;

    s_set (listener, ZMQ_CURVE_SECRETKEY, self->pair.secret_key);
    s_set (listener, ZMQ_ZAP_DOMAIN, "txcoord");
    return TXC_OK;
}

void secure_connect (const secure_t *self, socket_t *socket, const char *key)
{
    s_set (socket, ZMQ_CURVE_SERVERKEY, key);
    s_set (socket, ZMQ_CURVE_PUBLICKEY, self->pair.public_key);
    s_set (socket, ZMQ_CURVE_SECRETKEY, self->pair.secret_key);
}

handshake_t secure_handshake (socket_t *socket)
{
    uint32_t value;
    unsigned event;
    while ((event = socket_event (socket, &value)) == ZMQ_EVENT_DISCONNECTED)
        continue;
    if (event == 0)
        return HANDSHAKE_NONE;

    if (event == ZMQ_EVENT_HANDSHAKE_FAILED_AUTH && value == ZAP_TOO_MANY)
        return HANDSHAKE_TOO_MANY;

    if (event == ZMQ_EVENT_HANDSHAKE_FAILED_AUTH)
        return HANDSHAKE_REFUSED;
    return event == ZMQ_EVENT_HANDSHAKE_SUCCEEDED ? HANDSHAKE_DONE : HANDSHAKE_FAILED;
}

/* --- who may connect --------------------------------------------------------------------- */

typedef struct s_request {
    char version[8], id[8], address[ADDRESS_MAX + 1], mechanism[8];
    uint8_t key[KEY_BYTES];
    int key_size;
} s_request_t;

/* The parts of a request of ZAP.  The identity is that of the listening socket, and not of the peer. */
enum { PART_VERSION, PART_ID, PART_DOMAIN, PART_ADDRESS, PART_IDENTITY, PART_MECHANISM, PART_KEY };

/* Copies a part into a text that is filled with zeros.  A part that does not fit is ignored. */
static void s_copy_part (zmq_msg_t *part, char *text, size_t room)
{
    if (zmq_msg_size (part) < room)
        memcpy (text, zmq_msg_data (part), zmq_msg_size (part));
}

static void s_take_part (s_request_t *request, int index, zmq_msg_t *part)
{
    if (index == PART_VERSION)
        s_copy_part (part, request->version, sizeof request->version);
    else if (index == PART_ID)
        s_copy_part (part, request->id, sizeof request->id);
    else if (index == PART_ADDRESS)
        s_copy_part (part, request->address, sizeof request->address);
    else if (index == PART_MECHANISM)
        s_copy_part (part, request->mechanism, sizeof request->mechanism);
    else if (index == PART_KEY && zmq_msg_size (part) == KEY_BYTES) {
        memcpy (request->key, zmq_msg_data (part), KEY_BYTES);
        request->key_size = KEY_BYTES;
    }
}

/* Reads a request.  Returns false if there is none. */
static bool s_receive (socket_t *zap, s_request_t *request)
{
    memset (request, 0, sizeof *request);

    bool more = true;
    for (int i = 0; more; i++) {
        zmq_msg_t part;
        zmq_msg_init (&part);
        if (!socket_receive (zap, &part)) {
            ASSERT (i == 0); /* a message arrives as a whole */
            zmq_msg_close (&part);
            return false;
        }

        s_take_part (request, i, &part);
        more = zmq_msg_more (&part);
        zmq_msg_close (&part);
    }
    return true;
}

/* key and id are "" and NULL unless a peer with a key is accepted. */
static void s_reply (socket_t *zap, const s_request_t *request, zap_status_t status, const char *key,
                     const uint8_t *id)
{
    /* A property is the size of its name, the name, the size of its value in four bytes, and the value. */
    enum { HEAD_BYTES = 13 };
    uint8_t property[HEAD_BYTES + ZAP_ID_BYTES] = "\x08Identity";
    property[HEAD_BYTES - 1] = ZAP_ID_BYTES;
    if (id)
        memcpy (property + HEAD_BYTES, id, ZAP_ID_BYTES);
    char code[16];
    snprintf (code, sizeof code, "%d", (int) status);

    /* The reply has a version, the request's id, a status, a text, the user's id, and properties. */
    socket_send (zap, "1.0", 3, true);
    socket_send (zap, request->id, strlen (request->id), true);
    socket_send (zap, code, strlen (code), true);
    socket_send (zap, "", 0, true);
    socket_send (zap, key, strlen (key), true);
    socket_send (zap, property, id ? sizeof property : 0, false);
}

void secure_answer (secure_t *self, secure_admit_fn *admit, void *arg)
{
    s_request_t request;
    while (self->zap && self->zap->alert && s_receive (self->zap, &request)) {
        /* A socket that has ever had a domain also asks about its ipc endpoints.  The mechanism is that of
         * the endpoint, which no peer can change. */
        if (strcmp (request.mechanism, "NULL") == 0) {
            s_reply (self->zap, &request, ZAP_ACCEPTED, "", NULL);
            continue;
        }
        char key[KEY_TEXT + 1] = "";
        uint8_t id[ZAP_ID_BYTES];
        if (request.key_size == KEY_BYTES)
            zmq_z85_encode (key, request.key, KEY_BYTES);
        zap_status_t status = admit (arg, request.address, key, id);
        bool is_accepted = status == ZAP_ACCEPTED;
        s_reply (self->zap, &request, status, is_accepted ? key : "", is_accepted ? id : NULL);
    }
}
