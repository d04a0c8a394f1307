// Package cors parses the CORS rules of a bucket and applies them to preflights and to other requests.
package cors
