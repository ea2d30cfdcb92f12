package access

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
)

// checkOwn refuses what another user could have written: whoever can write a token can administer.
func checkOwn(path string, info fs.FileInfo) error {
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || int(stat.Uid) != os.Geteuid() {
		return fmt.Errorf("%s belongs to another user: run this command as that user", path)
	}
	if info.Mode()&0o022 != 0 {
		return fmt.Errorf("other users can write to %s: check its contents, then use chmod go-rwx", path)
	}
	return nil
}

func makeOwnDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	return checkOwn(dir, info)
}

func readOwnFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if err := checkOwn(path, info); err != nil {
		return nil, err
	}
	return io.ReadAll(f)
}
