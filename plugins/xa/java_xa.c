/* SPDX-License-Identifier: Apache-2.0 */
/*
 * java_xa.c - an XA switch that lets the agent finish the branches of any Java XA resource.
 *
 * The switch starts one JVM in the agent.  xa_open makes an object of the class txcoord.AgentResource for the
 * calling thread, which serves one connection (xa_rm.h).  The other functions pass their calls to that
 * object.
 */
#include "config.h"

#include <dlfcn.h>
#include <jni.h>
#include <limits.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xa.h>

#include "os/secret.h"

enum { LOCAL_REFERENCES = 8, TEXT = 1024 };

static pthread_once_t s_once = PTHREAD_ONCE_INIT;
static JavaVM *s_vm;
static char s_no_vm[TEXT]; /* why s_vm is NULL */

static _Thread_local JNIEnv *s_env;
static _Thread_local jobject s_resource;

/* XA returns only codes, so the reason goes to the agent's log.  The agent tries again every second, so a
 * reason that equals the last one is skipped. */
static void s_report (const char *file, const char *reason)
{
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    static char last[TEXT];
    pthread_mutex_lock (&mutex);
    if (strncmp (last, reason, sizeof last - 1) != 0)
        fprintf (stderr, "java_xa: %s: %s\n", file, reason);
    snprintf (last, sizeof last, "%s", reason);
    pthread_mutex_unlock (&mutex);
}

static const char *s_setting (const char *name, const char *otherwise)
{
    const char *value = getenv (name);
    return value && value[0] ? value : otherwise;
}

static void s_start_vm (void)
{
    char path[PATH_MAX], class_path[PATH_MAX];
    snprintf (path, sizeof path, "%s/lib/server/libjvm.so", s_setting ("JAVA_HOME", DEFAULT_JAVA_HOME));
    void *library = dlopen (path, RTLD_NOW | RTLD_GLOBAL);
    void *symbol = library ? dlsym (library, "JNI_CreateJavaVM") : NULL;
    if (!symbol) {
        snprintf (s_no_vm, sizeof s_no_vm, "%s: set JAVA_HOME to Java 25 or later", dlerror());
        return;
    }

    jint (*create) (JavaVM **, void **, void *);
    memcpy (&create, &symbol, sizeof create);
    snprintf (class_path, sizeof class_path, "-Djava.class.path=%s", s_setting ("TXCOORD_JAR", DEFAULT_JAR));

    /* -Xrs leaves SIGTERM, SIGINT and SIGHUP to the agent.  A driver may load a native library.  The last
     * options keep the JVM small. */
    JavaVMOption options[] = {{.optionString = class_path},
                              {.optionString = (char[]){"-Xrs"}},
                              {.optionString = (char[]){"--enable-native-access=ALL-UNNAMED"}},
                              {.optionString = (char[]){"-Xms8m"}},
                              {.optionString = (char[]){"-XX:+UseSerialGC"}},
                              {.optionString = (char[]){"-XX:TieredStopAtLevel=1"}},
                              {.optionString = (char[]){"-XX:-UsePerfData"}}};

    JavaVMInitArgs arguments = {
        .version = JNI_VERSION_24, .nOptions = sizeof options / sizeof *options, .options = options};
    if (create (&s_vm, (void **) &s_env, &arguments) != JNI_OK) {
        s_vm = NULL;
        snprintf (s_no_vm, sizeof s_no_vm,
                  "the JVM does not start: set JAVA_HOME to Java 25 or later, or see its own message above");
    }
}

/* Returns true if Java has thrown an exception.  AgentResource catches the exceptions of the driver, so
 * the cause is a missing class or a lack of memory. */
static bool s_has_thrown (void)
{
    if (!(*s_env)->ExceptionCheck (s_env))
        return false;
    (*s_env)->ExceptionDescribe (s_env);
    return true;
}

/* Calls a method of the thread's resource that takes an array of bytes, and returns an XA code or a count.
 * The method can change the bytes. */
static int s_call (const char *name, void *bytes, size_t size)
{
    JNIEnv *env = s_env;
    jint rc = XAER_RMFAIL;
    if ((*env)->PushLocalFrame (env, LOCAL_REFERENCES) == JNI_OK) {
        jmethodID method = (*env)->GetMethodID (env, (*env)->GetObjectClass (env, s_resource), name, "([B)I");
        jbyteArray array = method ? (*env)->NewByteArray (env, (jsize) size) : NULL;
        if (array) {
            (*env)->SetByteArrayRegion (env, array, 0, (jsize) size, bytes);
            rc = (*env)->CallIntMethod (env, s_resource, method, array);
            if (!(*env)->ExceptionCheck (env))
                (*env)->GetByteArrayRegion (env, array, 0, (jsize) size, bytes);
        }
        (*env)->PopLocalFrame (env, NULL);
    }
    return s_has_thrown() ? XAER_RMFAIL : rc;
}

/* Makes s_resource, which lives until the thread detaches.  Returns NULL, or the reason of a failure. */
static const char *s_make_resource (void)
{
    jclass class = (*s_env)->FindClass (s_env, "txcoord/AgentResource");
    jmethodID constructor = class ? (*s_env)->GetMethodID (s_env, class, "<init>", "()V") : NULL;
    s_resource = constructor ? (*s_env)->NewObject (s_env, class, constructor) : NULL;
    (*s_env)->ExceptionClear (s_env);
    if (s_resource)
        return NULL;
    return "cannot load txcoord.AgentResource, which needs Java 25: install " DEFAULT_JAR
           ", or name the jar in TXCOORD_JAR";
}

static int s_open (char *file, int rmid, long flags)
{
    (void) rmid, (void) flags;
    char *text;
    const char *why = secret_read (file, INPUT_1_MIB, &text);

    if (!why) {
        input_erase (text);
        pthread_once (&s_once, s_start_vm);
        why = s_vm ? NULL : s_no_vm;
    }

    if (!why && (*s_vm)->AttachCurrentThreadAsDaemon (s_vm, (void **) &s_env, NULL) != JNI_OK)
        why = "the JVM refuses another thread";
    if (why) {
        s_report (file, why);
        return XAER_RMERR;
    }

    why = s_make_resource();
    if (why)
        s_report (file, why);
    else if (s_call ("open", file, strlen (file)) == XA_OK)
        return XA_OK;
    (*s_vm)->DetachCurrentThread (s_vm);
    return XAER_RMERR;
}

static int s_close (char *info, int rmid, long flags)
{
    (void) rmid, (void) flags;
    int rc = s_call ("close", info, 0);
    (*s_vm)->DetachCurrentThread (s_vm);
    return rc;
}

/* An XID as AgentResource reads and writes it.  The size of a long differs between machines. */
typedef struct packed_xid {
    int32_t format, gtrid_length, bqual_length;
    char data[XIDDATASIZE];
} packed_xid_t;

static int s_call_xid (const char *name, const XID *xid)
{
    packed_xid_t packed = {(int32_t) xid->formatID, (int32_t) xid->gtrid_length, (int32_t) xid->bqual_length,
                           ""};
    memcpy (packed.data, xid->data, sizeof packed.data);
    return s_call (name, &packed, sizeof packed);
}

static int s_commit (XID *xid, int rmid, long flags)
{
    (void) rmid;
    return flags == TMNOFLAGS ? s_call_xid ("commit", xid) : XAER_INVAL;
}

static int s_rollback (XID *xid, int rmid, long flags)
{
    (void) rmid, (void) flags;
    return s_call_xid ("rollback", xid);
}

static int s_forget (XID *xid, int rmid, long flags)
{
    (void) rmid, (void) flags;
    return s_call_xid ("forget", xid);
}

static int s_recover (XID *xids, long room, int rmid, long flags)
{
    (void) rmid;
    packed_xid_t packed = {0};
    int rc = flags & TMSTARTRSCAN ? s_call ("scan", &packed, 0) : XA_OK;
    int n = 0;
    while (rc >= 0 && n < room && (rc = s_call ("next", &packed, sizeof packed)) > 0) {
        xids[n] = (XID){packed.format, packed.gtrid_length, packed.bqual_length, ""};
        memcpy (xids[n++].data, packed.data, sizeof packed.data);
    }
    return rc < 0 ? rc : n;
}

/* The agent never starts, ends or prepares a Java branch: programs do that in their own JVM. */
static int s_refuse (XID *xid, int rmid, long flags)
{
    (void) xid, (void) rmid, (void) flags;
    return XAER_PROTO;
}

__attribute__ ((visibility ("default"))) const struct xa_switch_t java_xa = {
    .name = "java_xa",
    .xa_open_entry = s_open,
    .xa_close_entry = s_close,
    .xa_start_entry = s_refuse,
    .xa_end_entry = s_refuse,
    .xa_rollback_entry = s_rollback,
    .xa_prepare_entry = s_refuse,
    .xa_commit_entry = s_commit,
    .xa_recover_entry = s_recover,
    .xa_forget_entry = s_forget,
};
