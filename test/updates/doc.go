// Package updates tests `pxrun status --updates` on the lab, and measures it.
package updates
