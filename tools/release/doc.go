// Package release has the scripts of `make release`, and their tests.
package release
