// Package metrics turns a table of metric families into a Prometheus collector, for values that are kept elsewhere and
// read when a scrape comes.
//
// It knows no metric of Tiercel. Each family is declared once, beside what it measures; docs/operations/monitor.md
// lists them all.
//
// Read first: table.go.
package metrics
