package catalog_test

import "testing"

// The first entry gives the copy to the file that the record names. The other files still need it.
func TestScan_ACopyReplacesItsOriginalInAllFilesThoughItsOwnFileIsFirst(t *testing.T) {
	requireAllFilesGetTheCopy(t, "/a")
}
