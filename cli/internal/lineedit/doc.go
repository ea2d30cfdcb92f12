// Package lineedit reads the lines of a prompt: from a terminal with editing, history and completion, or from a pipe.
package lineedit
