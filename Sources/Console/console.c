// Embeds the folder Static. The compiler records each file as a dependency, so editing one rebuilds the server. Add new
// files to the list; Tests/api/rows/test_http.py fails if one is missing.

#include "console.h"

#include <stddef.h>
#include <string.h>

#pragma clang diagnostic ignored "-Wc23-extensions"

typedef const unsigned char text[];

static const struct {
  const char *path;
  const unsigned char *text;
} files[] = {
  {"app.js", (text){
#embed "Static/app.js" suffix(, 0)
  }},
  {"icon.svg", (text){
#embed "Static/icon.svg" suffix(, 0)
  }},
  {"index.html", (text){
#embed "Static/index.html" suffix(, 0)
  }},
  {"lib/api.js", (text){
#embed "Static/lib/api.js" suffix(, 0)
  }},
  {"lib/dom.js", (text){
#embed "Static/lib/dom.js" suffix(, 0)
  }},
  {"lib/format.js", (text){
#embed "Static/lib/format.js" suffix(, 0)
  }},
  {"lib/metrics.js", (text){
#embed "Static/lib/metrics.js" suffix(, 0)
  }},
  {"lib/monitor.js", (text){
#embed "Static/lib/monitor.js" suffix(, 0)
  }},
  {"lib/resource.js", (text){
#embed "Static/lib/resource.js" suffix(, 0)
  }},
  {"lib/session.js", (text){
#embed "Static/lib/session.js" suffix(, 0)
  }},
  {"lib/shards.js", (text){
#embed "Static/lib/shards.js" suffix(, 0)
  }},
  {"lib/sql-text.js", (text){
#embed "Static/lib/sql-text.js" suffix(, 0)
  }},
  {"lib/traffic.js", (text){
#embed "Static/lib/traffic.js" suffix(, 0)
  }},
  {"pages/active-queries.js", (text){
#embed "Static/pages/active-queries.js" suffix(, 0)
  }},
  {"pages/backups.js", (text){
#embed "Static/pages/backups.js" suffix(, 0)
  }},
  {"pages/editor.js", (text){
#embed "Static/pages/editor.js" suffix(, 0)
  }},
  {"pages/events.js", (text){
#embed "Static/pages/events.js" suffix(, 0)
  }},
  {"pages/jobs.js", (text){
#embed "Static/pages/jobs.js" suffix(, 0)
  }},
  {"pages/leases.js", (text){
#embed "Static/pages/leases.js" suffix(, 0)
  }},
  {"pages/metrics.js", (text){
#embed "Static/pages/metrics.js" suffix(, 0)
  }},
  {"pages/nodes.js", (text){
#embed "Static/pages/nodes.js" suffix(, 0)
  }},
  {"pages/overview.js", (text){
#embed "Static/pages/overview.js" suffix(, 0)
  }},
  {"pages/replication.js", (text){
#embed "Static/pages/replication.js" suffix(, 0)
  }},
  {"pages/settings.js", (text){
#embed "Static/pages/settings.js" suffix(, 0)
  }},
  {"pages/shards.js", (text){
#embed "Static/pages/shards.js" suffix(, 0)
  }},
  {"pages/slots.js", (text){
#embed "Static/pages/slots.js" suffix(, 0)
  }},
  {"pages/statements.js", (text){
#embed "Static/pages/statements.js" suffix(, 0)
  }},
  {"pages/tables.js", (text){
#embed "Static/pages/tables.js" suffix(, 0)
  }},
  {"pages/users.js", (text){
#embed "Static/pages/users.js" suffix(, 0)
  }},
  {"pages/watches.js", (text){
#embed "Static/pages/watches.js" suffix(, 0)
  }},
  {"styles/base.css", (text){
#embed "Static/styles/base.css" suffix(, 0)
  }},
  {"styles/charts.css", (text){
#embed "Static/styles/charts.css" suffix(, 0)
  }},
  {"styles/layout.css", (text){
#embed "Static/styles/layout.css" suffix(, 0)
  }},
  {"styles/sql.css", (text){
#embed "Static/styles/sql.css" suffix(, 0)
  }},
  {"styles/widgets.css", (text){
#embed "Static/styles/widgets.css" suffix(, 0)
  }},
  {"ui/chart.js", (text){
#embed "Static/ui/chart.js" suffix(, 0)
  }},
  {"ui/dialog.js", (text){
#embed "Static/ui/dialog.js" suffix(, 0)
  }},
  {"ui/icons.js", (text){
#embed "Static/ui/icons.js" suffix(, 0)
  }},
  {"ui/login.js", (text){
#embed "Static/ui/login.js" suffix(, 0)
  }},
  {"ui/plan.js", (text){
#embed "Static/ui/plan.js" suffix(, 0)
  }},
  {"ui/result.js", (text){
#embed "Static/ui/result.js" suffix(, 0)
  }},
  {"ui/shell.js", (text){
#embed "Static/ui/shell.js" suffix(, 0)
  }},
  {"ui/table.js", (text){
#embed "Static/ui/table.js" suffix(, 0)
  }},
  {"ui/theme.js", (text){
#embed "Static/ui/theme.js" suffix(, 0)
  }},
  {"ui/treemap.js", (text){
#embed "Static/ui/treemap.js" suffix(, 0)
  }},
  {"ui/widgets.js", (text){
#embed "Static/ui/widgets.js" suffix(, 0)
  }},
};

const unsigned char *fs_console_file(const char *path) {
  for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
    if (strcmp(files[i].path, path) == 0) return files[i].text;
  }
  return NULL;
}
