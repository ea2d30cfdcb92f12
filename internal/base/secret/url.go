package secret

import "github.com/pxrun/pxrun/internal/base/lazy"

var urlPassword = lazy.Compile(`^((?:\w+://)?[^:/]*:)[^/].*@`)

// MaskURL masks the password of a URL, also one with characters that should have been escaped.
func MaskURL(url string) string { return urlPassword.ReplaceAllString(url, "${1}"+Masked+"@") }
