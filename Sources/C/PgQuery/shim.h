#pragma once
#include <pg_query.h>
#include <pg_query/pg_query.pb-c.h>
#include <stdlib.h>

#if PG_VERSION_NUM / 10000 != 17
#error "FileStore needs libpg_query 17. Run: Cluster/lib/libpg-query .build/libpg-query"
#endif

// The static library exports these, but its header does not declare them.
extern __thread int pg_query_initialized;
void MemoryContextInit(void);
void SetDatabaseEncoding(int encoding);

// Does what pg_query_init does, except that it creates no thread-specific data key. Call pg_query_exit when the thread exits.
static inline void fs_pg_initialize_thread(void) {
  enum { utf8 = 6 };
  pg_query_initialized = 1;
  MemoryContextInit();
  SetDatabaseEncoding(utf8);
}

// Returns the one message that a node holds, or null. All alternatives have the same address.
static inline ProtobufCMessage *fs_pg_node_contents(const PgQuery__Node *node) {
  return node->node_case == PG_QUERY__NODE__NODE__NOT_SET ? NULL : (ProtobufCMessage *)node->alias;
}

// Frees an unpacked tree. protobuf-c alone would try each of the 268 alternatives of every node.
static inline void fs_pg_free_tree(ProtobufCMessage *message) {
  if (message == NULL) return;
  if (message->descriptor == &pg_query__node__descriptor) {
    fs_pg_free_tree(fs_pg_node_contents((PgQuery__Node *)message));
    free(message);
    return;
  }
  for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
    const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
    if (field->type != PROTOBUF_C_TYPE_MESSAGE || (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF)) continue;
    void *place = (char *)message + field->offset;
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
      size_t *count = (size_t *)((char *)message + field->quantifier_offset);
      while (*count > 0) fs_pg_free_tree((*(ProtobufCMessage ***)place)[--*count]);
    } else {
      fs_pg_free_tree(*(ProtobufCMessage **)place);
      *(ProtobufCMessage **)place = NULL;
    }
  }
  protobuf_c_message_free_unpacked(message, NULL);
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
