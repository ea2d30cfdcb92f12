package transport

// Locale is the locale of every remote command. Messages, numbers and sorting are those of "C". The character set must be
// UTF-8: Proxmox tools decode arguments and passwords by the locale, and store U+FFFD for each byte they cannot decode
// (pve-common 9.2.1, JSONSchema.pm, get_options).
//
// In this locale grep omits lines that are not valid UTF-8. A script that rewrites a file through grep needs "grep -a".
const Locale = "C.UTF-8"

// SetLocale is shell text that selects Locale; it ends inside an export command.
// gettext lets LANGUAGE override every locale but "C", so it is removed.
const SetLocale = "unset LANGUAGE;export LC_ALL=" + Locale
