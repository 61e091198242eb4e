/* SPDX-License-Identifier: Apache-2.0 */
/*
 * embed.h - makes a file of the source tree a part of the program.
 */
#ifndef OS_EMBED_H
#define OS_EMBED_H

/* Defines `name`, a string with the file's bytes, and name_end, which is the address of its final zero.  The
 * path begins at the top of the source tree.  make cannot see the dependency, so local.mk must state it. */
/* clang-format off */
#define EMBED_FILE(name, path)                                  \
    __asm__ (".section .rodata\n"                               \
             #name ": .incbin \"" TOP_SOURCE_DIR "/" path "\"\n" \
             #name "_end: .byte 0\n"                            \
             ".previous\n");                                    \
    __attribute__ ((visibility ("hidden"))) extern const char name[], name##_end[]
/* clang-format on */

#endif
