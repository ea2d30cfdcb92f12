# These files contain placeholders for the lab. The secrets are for other systems, and give no access to this cluster.
# Keep real secrets out of version control: use age_file, command or env instead of file.

secret "pbs" { file = "secrets/pbs" }
secret "ldap" { file = "secrets/ldap" }
secret "dns" { file = "secrets/dns" }
secret "mail_url" { file = "secrets/mail-url" }
