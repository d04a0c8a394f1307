// Package quotas manages the limits of tenants: it lists them with usage and reservations, sets and removes them,
// checks the counted usage against the files, and forecasts when a tenant is full.
//
// It grants no write. The coordinator reserves space for each write, and the catalog refuses writes above a limit. It
// owns nothing durable; the history behind a forecast starts empty on each new master.
//
// Read first: quotas.go.
package quotas
