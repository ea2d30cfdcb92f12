package secret

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// CredentialsVariable names the folder in which systemd shows a service its credentials.
const CredentialsVariable = "CREDENTIALS_DIRECTORY"

// The credentials that pxrun uses by their names, so that a service and a person can share the files of a site.
const (
	CredentialSSHKey = "ssh-key"
	CredentialAge    = "age-identity"
	CredentialPrefix = "secret." // and the name of a secret block
)

// Credential is the file of a credential in dir, and whether there is one.
func Credential(dir, name string) (string, bool) {
	if dir == "" {
		return "", false
	}
	file := filepath.Join(dir, name)
	_, err := os.Stat(file)
	return file, !errors.Is(err, fs.ErrNotExist)
}
