// Package shellscan recognizes shell commands that are known to change a host. It catches mistakes in scripts that claim to be read-only.
// It is not a sandbox: a command that it does not know passes.
package shellscan
