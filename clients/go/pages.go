package tiercel

import (
	"iter"

	"tiercel/cluster/model"
)

// Pages yields the items of a listing, and fetches each page when it is needed. fetch gets an empty cursor for the
// first page, and returns an empty one with the last. The sequence ends after an error.
func Pages[T any](fetch func(cursor string) (items []T, next string, err error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var none T
		for cursor, more := "", true; more; {
			items, next, err := fetch(cursor)
			if err == nil && next != "" && next == cursor {
				err = model.Errorf(model.CodeInternal, "list", "the server repeats a page of the listing")
			}
			if err != nil {
				yield(none, err)
				return
			}
			for _, item := range items {
				if !yield(item, nil) {
					return
				}
			}
			cursor, more = next, next != ""
		}
	}
}
