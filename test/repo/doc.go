// Package repo tests the repository as a whole: who imports whom, the size of its parts, its documents, and what
// earlier releases promised to Go programs.
package repo
