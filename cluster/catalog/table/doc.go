// Package table is the lowest layer of the catalog: rows in a kv.Index, their tables, and the state hash.
//
// Every rule reads and writes rows through a State. Read first: tables.go, rows.go.
package table
