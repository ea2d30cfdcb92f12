package cli

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// readHidden reads a line from a terminal without echo. The echo is off before the prompt shows: an answer may come at once.
func readHidden(fd int, prompt func() error) (line string, err error) {
	before, err := unix.IoctlGetTermios(fd, getTermios)
	if err != nil {
		return "", fmt.Errorf("read the terminal's settings: %w", err)
	}
	hidden := *before
	hidden.Lflag &^= unix.ECHO
	if err := unix.IoctlSetTermios(fd, setTermios, &hidden); err != nil {
		return "", fmt.Errorf("turn the echo off: %w", err)
	}
	defer func() { err = errors.Join(err, unix.IoctlSetTermios(fd, setTermios, before)) }()
	if err := prompt(); err != nil {
		return "", err
	}
	typed, err := term.ReadPassword(fd)
	return string(typed), err
}

// discardTyped drops the input of a terminal that nobody has read yet.
func discardTyped(fd int) error {
	settings, err := unix.IoctlGetTermios(fd, getTermios)
	if err != nil {
		return fmt.Errorf("read the terminal's settings: %w", err)
	}
	return unix.IoctlSetTermios(fd, setTermiosFlush, settings)
}
