package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// readHidden reads a line from a terminal without echo. The echo is off before the prompt shows: an answer may come at once.
func readHidden(fd int, prompt func() error) (line string, err error) {
	before, err := unix.IoctlGetTermios(fd, getTermios)
	if err != nil {
		return "", fmt.Errorf("cannot read the terminal settings: %w", err)
	}
	hidden := *before
	hidden.Lflag = hidden.Lflag&^unix.ECHO | unix.ICANON | unix.ISIG
	hidden.Iflag |= unix.ICRNL
	if err := unix.IoctlSetTermios(fd, setTermios, &hidden); err != nil {
		return "", fmt.Errorf("cannot turn off terminal echo: %w", err)
	}
	defer func() { err = errors.Join(err, unix.IoctlSetTermios(fd, setTermios, before)) }()
	defer onContinue(func() { _ = unix.IoctlSetTermios(fd, setTermios, &hidden) })() // the shell turns the echo on after Ctrl-Z
	if err := prompt(); err != nil {
		return "", err
	}
	typed := make([]byte, maxLine)
	n, err := unix.Read(fd, typed) // one read, so that it never waits after awaitLine
	if n <= 0 {
		return "", cmp.Or(err, errors.New("the input ended without an answer"))
	}
	return strings.TrimRight(string(typed[:n]), "\r\n"), nil
}

// onContinue calls f whenever the process goes on after it was suspended, until stop returns.
func onContinue(f func()) (stop func()) {
	continued := make(chan os.Signal, 1)
	signal.Notify(continued, unix.SIGCONT)
	var calls sync.WaitGroup
	calls.Go(func() {
		for range continued {
			f()
		}
	})
	return func() {
		signal.Stop(continued)
		close(continued)
		calls.Wait()
	}
}

// maxLine is the longest line that a terminal passes on.
const maxLine = 4096

// awaitLine waits until a terminal has a line to read, or ctx ends: unlike a read, it can be given up. For other readers
// it returns at once.
func awaitLine(ctx context.Context, in io.Reader) error {
	tty, ok := in.(*os.File)
	for ok && ctx.Err() == nil {
		var readable unix.FdSet
		fd, tick := int(tty.Fd()), unix.NsecToTimeval(int64(50*time.Millisecond))
		readable.Set(fd)
		if n, err := unix.Select(fd+1, &readable, nil, nil, &tick); n != 0 && !errors.Is(err, unix.EINTR) {
			return err
		}
	}
	return context.Cause(ctx)
}

// discardTyped drops the input of a terminal that nobody has read yet.
func discardTyped(fd int) error {
	settings, err := unix.IoctlGetTermios(fd, getTermios)
	if err != nil {
		return fmt.Errorf("cannot read the terminal settings: %w", err)
	}
	return unix.IoctlSetTermios(fd, setTermiosFlush, settings)
}
