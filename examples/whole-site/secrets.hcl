# The files hold placeholders, which are enough for the lab. Each is a login to another system: none opens this cluster.
# Keep real secrets out of version control: use age_file, command or env instead of file.

secret "pbs" { file = "secrets/pbs" }
secret "ldap" { file = "secrets/ldap" }
secret "dns" { file = "secrets/dns" }
secret "mail_url" { file = "secrets/mail-url" }
