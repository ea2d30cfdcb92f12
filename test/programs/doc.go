// Package programs runs runbooks on three lab hosts that differ: generated ones, to test the promises of plans and
// resume, and the examples of the manual.
package programs
