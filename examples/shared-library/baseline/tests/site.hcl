# The site on which the tests in this folder try the library.

library "base" { source = ".." }

host "one" { address = "198.51.100.41" }
