// Package vm gives tests an emulated machine with Debian's kernel, ZFS and boot loaders. It needs root and the build
// tag e2e. docs/internals/machine.md describes the machine.
package vm
