// Package repo tests the repository as a whole: who imports whom, the size of its parts, and its documents.
package repo
