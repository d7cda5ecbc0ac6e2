#pragma once
#include <pg_query.h>
#include <pg_query/pg_query.pb-c.h>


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
