/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sample.h - what both fuzzers share: libFuzzer's functions, and inputs that are made anew.
 */
#ifndef FUZZ_SAMPLE_H
#define FUZZ_SAMPLE_H

#include "wire/frame.h"
#include "../unit/test.h"
#include "../unit/wire/wire_sample.h"

int LLVMFuzzerTestOneInput (const uint8_t *bytes, size_t size);
size_t LLVMFuzzerMutate (uint8_t *bytes, size_t size, size_t max);
size_t LLVMFuzzerCustomMutator (uint8_t *bytes, size_t size, size_t max, unsigned seed);

/* Now and then an input is replaced by a zero and a frame with valid messages of any type.  So no corpus has
 * to be kept.
 */
size_t LLVMFuzzerCustomMutator (uint8_t *bytes, size_t size, size_t max, unsigned seed)
{
    static wire_sample_t sample;
    if (size > 1 && seed % 64 != 0)
        return LLVMFuzzerMutate (bytes, size, max);
    frame_t *frame = frame_new();
    for (uint32_t left = 1 + test_below (4); left > 0; left--) {
        wire_sample_fill (&sample, wire_sample_type());
        frame_add (frame, &sample.message);
        wire_sample_fini (&sample);
    }
    size_t length;
    const void *data = frame_data (frame, &length);
    if (length + 1 <= max) {
        bytes[0] = 0;
        memcpy (bytes + 1, data, length);
        size = length + 1;
    }
    frame_destroy (&frame);
    return size;
}

#endif
