/*
 * version.h - versions of what is sent and of what is kept.
 *
 * One number for all of it: frames on the wire, results of statements, segments
 * of logs, and with them whatever they carry (kinds of messages, of records, of
 * entries).  A program writes one version and reads every one up to another,
 * which may be the next already.  What a version adds comes in two steps:
 *
 *   release A   writes 2, reads 2
 *   release B   writes 2, reads up to 3
 *   release C   writes 3, reads up to 3
 *
 * so that any release works beside the one before it and the one after it, in
 * the same group too, and may be taken back by one.  (The first release that
 * writes another version than before has to begin a new segment when it opens a
 * log: a segment is of one version.)
 */
#ifndef BASE_VERSION_H
#define BASE_VERSION_H

/* Tests build a release that is not there yet. */
#ifndef VERSION_WRITES
#define VERSION_WRITES 2
#endif
#ifndef VERSION_READS
#define VERSION_READS 2
#endif

/* Version 1 (txcoord 0.2) had no commit markers.  Its messages and records cannot be converted. */
#define VERSION_OLDEST 2

_Static_assert(VERSION_WRITES <= VERSION_READS && VERSION_READS < 128,
               "a program reads what it writes; a frame's version is one byte");

/* True if this program can read it. */
#define VERSION_IS_READ(version) ((version) >= VERSION_OLDEST && (version) <= VERSION_READS)

#endif
