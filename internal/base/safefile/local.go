package safefile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/google/renameio/v2"
	"golang.org/x/sys/unix"
)

// WriteFile replaces a file of this machine. perm is for a new file, and the umask applies unless an option says otherwise.
func WriteFile(name string, data []byte, perm fs.FileMode, options ...renameio.Option) error {
	old, err := os.Lstat(name)
	exists := err == nil && old.Mode().IsRegular()
	if exists {
		perm = 0o600 // until it has the old file's owner and ACL
	}
	dir := filepath.Dir(name)
	f, err := renameio.NewPendingFile(name, append(options, renameio.WithPermissions(perm), renameio.WithTempDir(dir))...)
	if err != nil {
		return err
	}
	defer f.Cleanup() //nolint:errcheck // nothing is left after a success
	if _, err := f.Write(data); err != nil {
		return err
	}
	if exists {
		if err := inherit(f.File, name, old); err != nil {
			return fmt.Errorf("cannot preserve the permissions of %s: %w", name, err)
		}
	}
	if err := f.CloseAtomicallyReplace(); err != nil {
		return err
	}
	return SyncDir(dir)
}

// SyncDir puts the names in a folder on the disk, if its file system can.
func SyncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	if err = f.Sync(); errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return errors.Join(err, f.Close())
}

const accessACL = "system.posix_acl_access"

// inherit gives f the permissions of an old file. Only root can give a file away, so a colleague's file changes its owner.
func inherit(f *os.File, name string, old fs.FileInfo) error {
	if st, ok := old.Sys().(*syscall.Stat_t); ok && f.Chown(int(st.Uid), int(st.Gid)) != nil {
		// Another group is harmless if it has the rights of everybody else.
		if err := f.Chown(-1, int(st.Gid)); err != nil && old.Mode()>>3&7 != old.Mode()&7 {
			return err
		}
	}
	_ = unix.Removexattr(f.Name(), accessACL) // the folder's default ACL gives one, or there is none
	size, _ := unix.Listxattr(name, nil)      // the file system may have no attributes
	if size > 0 {
		if err := copyAttributes(name, f.Name()); err != nil {
			return err
		}
	}
	return f.Chmod(old.Mode())
}

// copyAttributes copies extended attributes. Some belong to the system, which refuses them; the ACL must arrive.
func copyAttributes(from, to string) error {
	buffer := make([]byte, 64<<10) // the kernel's limit for the list, and for a value
	n, err := unix.Listxattr(from, buffer)
	if err != nil {
		return err
	}
	for attribute := range strings.SplitSeq(strings.TrimSuffix(string(buffer[:n]), "\x00"), "\x00") {
		if n, err = unix.Getxattr(from, attribute, buffer); err == nil {
			err = unix.Setxattr(to, attribute, buffer[:n], 0)
		}
		if err != nil && attribute == accessACL {
			return err
		}
	}
	return nil
}
