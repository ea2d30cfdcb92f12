package cli

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func openTerminal(t *testing.T) (keyboard, tty *os.File) {
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = keyboard.Close() })
	require.NoError(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetUint32(int(keyboard.Fd()), unix.TIOCGPTN)
	require.NoError(t, err)
	tty, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = tty.Close() })
	return keyboard, tty
}

type onWrite func()

func (f onWrite) Write(p []byte) (int, error) { f(); return len(p), nil }

func TestWhatWasTypedBeforeAQuestionDoesNotAnswerIt(t *testing.T) {
	keyboard, tty := openTerminal(t)
	press := func(text string) {
		_, err := keyboard.WriteString(text)
		require.NoError(t, err)
	}
	a := &app{Streams: Streams{
		In: tty, InTerminal: true, Err: onWrite(func() { press("n\n") }), DiscardTyped: func() error { return discardTyped(int(tty.Fd())) },
	}}
	late := make(chan typedLine, 1)
	late <- typedLine{line: "y\n"}
	a.typed = late
	press("y\n")
	_, err := keyboard.Read(make([]byte, 1)) // the echo shows that it has arrived
	require.NoError(t, err)
	yes, err := prompter{app: a}.ConfirmShown(t.Context(), "Erase these disks?")
	require.NoError(t, err)
	require.False(t, yes)
}

func TestTheEchoIsOffBeforeThePromptShows(t *testing.T) {
	keyboard, tty := openTerminal(t)
	echoes := func() bool {
		settings, err := unix.IoctlGetTermios(int(tty.Fd()), getTermios)
		require.NoError(t, err)
		return settings.Lflag&unix.ECHO != 0
	}
	line, err := readHidden(int(tty.Fd()), func() error {
		require.False(t, echoes())
		_, err := keyboard.WriteString("open sesame\n")
		return err
	})
	require.NoError(t, err)
	require.Equal(t, "open sesame", line)
	require.True(t, echoes())
}

func TestTheEchoIsOffAgainAfterCtrlZ(t *testing.T) {
	keyboard, tty := openTerminal(t)
	fd := int(tty.Fd())
	ofTheShell, err := unix.IoctlGetTermios(fd, getTermios)
	require.NoError(t, err)
	_, err = readHidden(fd, func() error {
		require.NoError(t, unix.IoctlSetTermios(fd, setTermios, ofTheShell))
		require.NoError(t, unix.Kill(unix.Getpid(), unix.SIGCONT))
		require.Eventually(t, func() bool {
			now, err := unix.IoctlGetTermios(fd, getTermios)
			return err == nil && now.Lflag&unix.ECHO == 0
		}, time.Minute, time.Millisecond)
		_, err := keyboard.WriteString("open sesame\n")
		return err
	})
	require.NoError(t, err)
}
