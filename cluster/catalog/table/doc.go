// Package table is the lowest layer of the catalog: rows in a kv.Index, their tables, and the state hash.
//
// Every rule reads and writes rows through a State. Read first: tables.go, rows.go.
//
// All voters apply the same log, and compare their state hashes to find a divergence. Rows that almost every command
// changes, such as volumes and tenants, are cached as structs and written back after each batch of entries. Batches
// differ between nodes, so no result may depend on them.
package table
