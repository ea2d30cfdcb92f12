// Package testbench runs the Lua tests of a site, as `pxrun test` does. Files finds them, and a Runner collects and
// runs them, each with labs of its own.
//
// Tests run whole command lines. The caller supplies those as a Program, and confines each to the Sandbox of its lab.
package testbench
