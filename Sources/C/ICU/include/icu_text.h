// The parts of the system's ICU that SQL uses, for UTF-8. ICU's own names are macros with a version suffix, which Swift
// cannot import. All functions are safe to call from several threads, also with the same collator.
#pragma once
#include <stddef.h>
#include <stdint.h>

typedef struct fs_collator fs_collator;

/// Returns null if ICU rejects the locale. An unknown language gets the root collation.
fs_collator *fs_collator_open(const char *locale);
void fs_collator_close(fs_collator *collator);

/// Writes the version of the collator's code and data as a C string of at most 20 bytes.
void fs_collator_version(const fs_collator *collator, char *version);

/// Returns the length of the sort key, whose only zero byte is its last. The key is written if it fits. Returns 0 if memory
/// is exhausted.
size_t fs_collator_key(const fs_collator *collator, const uint8_t *text, size_t length, uint8_t *key, size_t capacity);

/// Returns 1 if `fs_collator_compare` agrees with the sort keys. It can disagree if the rules reorder scripts or digits, ignore
/// punctuation, compare accents backwards, or have the identical level.
int fs_collator_compares_like_keys(const fs_collator *collator);

/// Returns -1, 0 or 1. Returns 0 if memory is exhausted.
int fs_collator_compare(const fs_collator *collator, const uint8_t *a, size_t a_length, const uint8_t *b, size_t b_length);

typedef enum {
  FS_TEXT_LOWER, FS_TEXT_UPPER, FS_TEXT_TITLE, FS_TEXT_NFC, FS_TEXT_NFD, FS_TEXT_NFKC, FS_TEXT_NFKD
} fs_text_mapping;

/// Returns the length of the mapped text, which is written if it fits. A length above `capacity` may be too high. Returns -1
/// on failure. Normalization ignores the locale.
ptrdiff_t fs_text_map(
    fs_text_mapping mapping, const char *locale, const uint8_t *text, size_t length, uint8_t *result, size_t capacity);
