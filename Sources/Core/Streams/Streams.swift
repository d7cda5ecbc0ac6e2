// The services that follow or outlast single requests. They build on Lane, and do not know Control.
//
//     Watches                 no part of `Node`: serves watchers from feeds, for the driver
//     Datacenters, Failover   the link to a primary or a standby, the primary's lease
//     Changes, ClientLeases   below those: change feeds; the leases of clients, their renewals and their expiry

@_exported import FSLane
