// Package expiry applies lifecycle rules to the catalog: it keeps deadlines, and expires and evicts the rows that are
// due. It is the top layer, because a deadline depends on versions, releases and links. Read first: deadlines.go.
//
// A plan is what the rules will do with a row, and when. Its times are on the expiry clock; 0 means never. A deadline
// row is a key that sorts by one of these times, and the schedule row of a row lists its deadlines. A scan schedules
// all rows with a key prefix again, over many entries. The budget limits the work of one entry.
package expiry
