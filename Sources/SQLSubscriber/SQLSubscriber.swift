// SQLSubscriber: follows the publications of a PostgreSQL server (Docs/Subscriptions.md).
