// Package screens tests what commands show in a terminal of 80 columns and 24 lines. The commands run on a lab in
// simulated time. The expected screens are in testdata, and `make expected` rewrites them.
package screens
