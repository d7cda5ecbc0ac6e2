"""The matrix of features and events, which Docs/Internals/Feature-matrix.md describes.

| Module | Contents |
|---|---|
| `scripts` | The format of the files in `features` |
| `limits` | The pairs that the documents list as not working |
| `site` | A cluster with the roles that the scripts use |
| `feature` | One script while it runs: its sessions, its variables and its outcome |
| `catalog` | The objects of a feature, and a description of its rows and definitions |
| `trial` | All features in one cluster, from the first phase to the last |
| `events` | What happens between the phases |
| `faults` | Planted faults, which show that the checks can fail |

`scripts` and `limits` need no server, so Tests/scripts can import them.
"""
