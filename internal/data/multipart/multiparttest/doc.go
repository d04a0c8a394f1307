// Package multiparttest stands in for the catalog's multipart uploads in the tests of protocols.
package multiparttest
