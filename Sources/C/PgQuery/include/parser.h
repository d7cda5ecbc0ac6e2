#pragma once
#include <pg_query.h>
#include <pg_query/pg_query.pb-c.h>
#include <stdlib.h>

#if PG_VERSION_NUM / 10000 != 17
#error "FileStore needs libpg_query 17. Run: Cluster/lib/libpg-query .build/libpg-query"
#endif

// Does what pg_query_init does, except that it creates no thread-specific data key. Call pg_query_exit when the thread exits.
void fs_pg_initialize_thread(void);

struct fs_pg_tree {
  // The memory context that holds the tree and its strings. Any initialized thread may pass it to fs_pg_free_tree.
  void *memory;
  // Without an error, its version is that of the library.
  PgQuery__ParseResult root;
  // Null unless the grammar has rejected the text.
  PgQueryError *error;
};

// Like pg_query_parse_protobuf, but returns the messages as the library has built them, without serializing them. Unlike in an
// unpacked message, a string may be null, and may be a constant or be shared.
struct fs_pg_tree fs_pg_parse(const char *text);
void fs_pg_free_tree(struct fs_pg_tree tree);

struct fs_pg_token {
  // In bytes.
  int32_t start;
  PgQuery__Token kind;
};

struct fs_pg_tokens {
  // Null if the scanner has rejected the text, for a reason that pg_query_scan gives. The caller frees it.
  struct fs_pg_token *items;
  size_t count;
};

// Returns the same tokens as pg_query_scan, which scans the text twice, and allocates and serializes each token.
struct fs_pg_tokens fs_pg_scan(const char *text);

// Returns the one message that a node holds, or null. All alternatives have the same address.
static inline ProtobufCMessage *fs_pg_node_contents(const PgQuery__Node *node) {
  return node->node_case == PG_QUERY__NODE__NODE__NOT_SET ? NULL : (ProtobufCMessage *)node->alias;
}

static inline _Bool fs_pg_is_node(const ProtobufCMessage *message) {
  return message->descriptor == &pg_query__node__descriptor;
}

// Returns the protobuf field name of a node's kind, such as "create_trig_stmt".
static inline const char *fs_pg_node_name(const PgQuery__Node *node) {
  for (unsigned i = 0; i < pg_query__node__descriptor.n_fields; i++) {
    if (pg_query__node__descriptor.fields[i].id == (uint32_t)node->node_case) {
      return pg_query__node__descriptor.fields[i].name;
    }
  }
  return "unknown";
}

static inline const char *fs_pg_enum_name(const ProtobufCEnumDescriptor *descriptor, int value) {
  for (unsigned i = 0; i < descriptor->n_values; i++) {
    if (descriptor->values[i].value == value) return descriptor->values[i].name;
  }
  return "unknown";
}

static inline const char *fs_pg_object_type_name(PgQuery__ObjectType type) {
  return fs_pg_enum_name(&pg_query__object_type__descriptor, type);
}

static inline const char *fs_pg_alter_table_type_name(PgQuery__AlterTableType type) {
  return fs_pg_enum_name(&pg_query__alter_table_type__descriptor, type);
}
