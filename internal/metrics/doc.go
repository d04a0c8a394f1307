// Package metrics turns a table of metric families into a Prometheus collector, for values that are kept elsewhere and
// read when a scrape comes.
//
// It defines no Tiercel metrics. Each family is declared once, next to the code it measures; docs/operations/monitor.md
// lists them all.
//
// Read first: table.go.
package metrics
