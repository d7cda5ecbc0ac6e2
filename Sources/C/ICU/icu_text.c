#include "icu_text.h"

#include <stdlib.h>
#include <unicode/ucol.h>
#include <unicode/unorm2.h>
#include <unicode/ustring.h>

enum { SHORT_TEXT_UNITS = 256 };

static int32_t clamped(size_t count) { return count > INT32_MAX ? INT32_MAX : (int32_t)count; }

/// Returns the number of units, which is at most `length`.
static int32_t to_utf16(const uint8_t *text, size_t length, UChar *units) {
  UErrorCode status = U_ZERO_ERROR;
  int32_t count = 0;
  u_strFromUTF8WithSub(units, clamped(length), &count, (const char *)text, clamped(length), 0xFFFD, NULL, &status);
  return count;
}

fs_collator *fs_collator_open(const char *locale) {
  UErrorCode status = U_ZERO_ERROR;
  UCollator *collator = ucol_open(locale, &status);
  return U_SUCCESS(status) ? (fs_collator *)collator : NULL;
}

void fs_collator_close(fs_collator *collator) { ucol_close((UCollator *)collator); }

void fs_collator_version(const fs_collator *collator, char *version) {
  UVersionInfo numbers;
  ucol_getVersion((const UCollator *)collator, numbers);
  u_versionToString(numbers, version);
}

size_t fs_collator_key(const fs_collator *collator, const uint8_t *text, size_t length, uint8_t *key, size_t capacity) {
  UChar short_text[SHORT_TEXT_UNITS];
  UChar *units = length <= SHORT_TEXT_UNITS ? short_text : malloc(length * sizeof(UChar));
  if (!units) return 0;
  int32_t count = to_utf16(text, length, units);
  int32_t needed = ucol_getSortKey((const UCollator *)collator, units, count, key, clamped(capacity));
  if (units != short_text) free(units);
  return needed < 0 ? 0 : (size_t)needed;
}

int fs_collator_compares_like_keys(const fs_collator *collator) {
  const UCollator *rules = (const UCollator *)collator;
  UErrorCode status = U_ZERO_ERROR;
  return ucol_getReorderCodes(rules, NULL, 0, &status) == 0 &&
         ucol_getAttribute(rules, UCOL_ALTERNATE_HANDLING, &status) == UCOL_NON_IGNORABLE &&
         ucol_getAttribute(rules, UCOL_FRENCH_COLLATION, &status) == UCOL_OFF &&
         ucol_getAttribute(rules, UCOL_STRENGTH, &status) != UCOL_IDENTICAL && U_SUCCESS(status);
}

int fs_collator_compare(const fs_collator *collator, const uint8_t *a, size_t a_length, const uint8_t *b, size_t b_length) {
  UErrorCode status = U_ZERO_ERROR;
  UCollationResult order = ucol_strcollUTF8(
      (const UCollator *)collator, (const char *)a, clamped(a_length), (const char *)b, clamped(b_length), &status);
  return U_SUCCESS(status) ? order : 0;
}

static int32_t map_units(
    fs_text_mapping mapping, const char *locale, const UChar *text, int32_t count, UChar *result, int32_t capacity,
    UErrorCode *status) {
  const UNormalizer2 *form = NULL;
  switch (mapping) {
    case FS_TEXT_LOWER: return u_strToLower(result, capacity, text, count, locale, status);
    case FS_TEXT_UPPER: return u_strToUpper(result, capacity, text, count, locale, status);
    case FS_TEXT_TITLE: return u_strToTitle(result, capacity, text, count, NULL, locale, status);
    case FS_TEXT_NFC: form = unorm2_getNFCInstance(status); break;
    case FS_TEXT_NFD: form = unorm2_getNFDInstance(status); break;
    case FS_TEXT_NFKC: form = unorm2_getNFKCInstance(status); break;
    case FS_TEXT_NFKD: form = unorm2_getNFKDInstance(status); break;
  }
  return unorm2_normalize(form, text, count, result, capacity, status);
}

ptrdiff_t fs_text_map(
    fs_text_mapping mapping, const char *locale, const uint8_t *text, size_t length, uint8_t *result, size_t capacity) {
  if (length == 0) return 0;
  UChar *units = malloc((length + capacity) * sizeof(UChar));
  if (!units) return -1;
  UChar *mapped = units + length;
  UErrorCode status = U_ZERO_ERROR;
  int32_t count = map_units(mapping, locale, units, to_utf16(text, length, units), mapped, clamped(capacity), &status);
  ptrdiff_t needed = -1;
  if (status == U_BUFFER_OVERFLOW_ERROR) {
    // A unit takes at most three bytes in UTF-8.
    needed = 3 * (ptrdiff_t)count;
  } else if (U_SUCCESS(status)) {
    int32_t bytes = 0;
    u_strToUTF8((char *)result, clamped(capacity), &bytes, mapped, count, &status);
    if (U_SUCCESS(status) || status == U_BUFFER_OVERFLOW_ERROR) needed = bytes;
  }
  free(units);
  return needed;
}
