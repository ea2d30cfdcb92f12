// Package editor answers what editors ask about a file that is being written: what could stand at the cursor, and what a word means.
// It works on the words before the cursor, since what stands there is mostly not right yet. It knows no protocol.
package editor
