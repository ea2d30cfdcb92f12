// Package output takes what package report renders to a command's streams: it masks secrets before lines are wrapped,
// redraws a screen, chooses the stream, and goes on in a file when the reader is gone.
package output
