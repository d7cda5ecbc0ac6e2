#pragma once
#include <curl/curl.h>

// Typed forms of the variadic functions, which Swift cannot import.
static inline CURLcode fs_curl_set_text(CURL *c, CURLoption o, const char *v) { return curl_easy_setopt(c, o, v); }
static inline CURLcode fs_curl_set_number(CURL *c, CURLoption o, long v) { return curl_easy_setopt(c, o, v); }
static inline CURLcode fs_curl_set_pointer(CURL *c, CURLoption o, const void *v) { return curl_easy_setopt(c, o, v); }
static inline CURLcode fs_curl_set_callback(CURL *c, CURLoption o, curl_write_callback v) {
  return curl_easy_setopt(c, o, v);
}
static inline long fs_curl_status(CURL *c) {
  long status = 0;
  curl_easy_getinfo(c, CURLINFO_RESPONSE_CODE, &status);
  return status;
}
