// Calls libpg_query's parser and scanner without serializing their results (Docs/Decisions/0370).
#include "parser.h"
#include <setjmp.h>

// The static library exports these, but its header does not declare them. They are in PostgreSQL's utils/memutils.h, utils/elog.h and
// parser/scanner.h, and in the library's pg_query_internal.h.
extern __thread int pg_query_initialized;
extern __thread void *CurrentMemoryContext;
extern __thread sigjmp_buf *PG_exception_stack;
extern __thread void *error_context_stack;
void MemoryContextInit(void);
void SetDatabaseEncoding(int encoding);
void *AllocSetContextCreateInternal(void *parent, const char *name, size_t minimum, size_t first_block, size_t largest_block);
void MemoryContextDelete(void *context);
void FlushErrorState(void);

struct raw_parse {
  void *statements;
  char *warnings;
  PgQueryError *error;
};
struct raw_parse pg_query_raw_parse(const char *text, int options);
PgQueryProtobuf pg_query_nodes_to_protobuf(const void *statements);
void pg_query_free_error(PgQueryError *error);

extern const struct ScanKeywordList ScanKeywords;
extern const uint16_t ScanKeywordTokens[];
void *scanner_init(const char *text, void *state, const struct ScanKeywordList *keywords, const uint16_t *keyword_tokens);
int core_yylex(void *value, int *location, void *scanner);

void fs_pg_initialize_thread(void) {
  enum { utf8 = 6 };
  pg_query_initialized = 1;
  MemoryContextInit();
  SetDatabaseEncoding(utf8);
}

// Returns a context without a parent, which belongs to no thread. Its blocks stay below the size from which malloc maps new pages.
static void *new_memory_context(void) { return AllocSetContextCreateInternal(NULL, "statement", 0, 8 << 10, 128 << 10); }

// pg_query_nodes_to_protobuf builds the messages in the current memory context, and then calls these two functions to serialize them.
// The linker redirects those calls here (`--wrap` in Package.swift).
static __thread PgQuery__ParseResult *built_root;

size_t __wrap_pg_query__parse_result__get_packed_size(const PgQuery__ParseResult *root) { return 0; }

size_t __wrap_pg_query__parse_result__pack(const PgQuery__ParseResult *root, uint8_t *bytes) {
  *built_root = *root;
  return 0;
}

struct fs_pg_tree fs_pg_parse(const char *text) {
  struct fs_pg_tree tree = {.memory = new_memory_context()};
  void *outer_memory = CurrentMemoryContext;
  CurrentMemoryContext = tree.memory;
  struct raw_parse parse = pg_query_raw_parse(text, 0);
  free(parse.warnings);
  tree.error = parse.error;
  if (parse.error == NULL) {
    built_root = &tree.root;
    free(pg_query_nodes_to_protobuf(parse.statements).data);
  }
  CurrentMemoryContext = outer_memory;
  return tree;
}

void fs_pg_free_tree(struct fs_pg_tree tree) {
  if (tree.error != NULL) pg_query_free_error(tree.error);
  MemoryContextDelete(tree.memory);
}

// Returns false if there is no memory. An error of the scanner jumps out of this function.
static _Bool append_tokens(const char *text, volatile struct fs_pg_tokens *tokens) {
  // The scanner's core_yy_extra_type has about 100 bytes, and its core_YYSTYPE is one word.
  uint64_t state[64], value[2];
  void *scanner = scanner_init(text, state, &ScanKeywords, ScanKeywordTokens);
  for (size_t capacity = 0;;) {
    if (tokens->count == capacity) {
      capacity = capacity == 0 ? 64 : 2 * capacity;
      struct fs_pg_token *larger = realloc(tokens->items, capacity * sizeof *larger);
      if (larger == NULL) return 0;
      tokens->items = larger;
    }
    int start;
    int kind = core_yylex(value, &start, scanner);
    if (kind == 0) return 1;
    tokens->items[tokens->count++] = (struct fs_pg_token){start, (PgQuery__Token)kind};
  }
}

struct fs_pg_tokens fs_pg_scan(const char *text) {
  volatile struct fs_pg_tokens tokens = {0};
  volatile _Bool is_complete = 0;
  void *memory = new_memory_context(), *outer_memory = CurrentMemoryContext, *outer_error_context = error_context_stack;
  sigjmp_buf *outer_handler = PG_exception_stack;
  CurrentMemoryContext = memory;
  // This is PostgreSQL's PG_TRY.
  sigjmp_buf handler;
  if (sigsetjmp(handler, 0) == 0) {
    PG_exception_stack = &handler;
    is_complete = append_tokens(text, &tokens);
  } else {
    CurrentMemoryContext = memory;
    FlushErrorState();
  }
  PG_exception_stack = outer_handler;
  error_context_stack = outer_error_context;
  CurrentMemoryContext = outer_memory;
  MemoryContextDelete(memory);
  if (is_complete) return (struct fs_pg_tokens){tokens.items, tokens.count};
  free(tokens.items);
  return (struct fs_pg_tokens){0};
}
