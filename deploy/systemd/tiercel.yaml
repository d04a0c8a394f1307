# Settings of this node. 'tiercel config example' explains all of them; 'systemctl restart tiercel' applies changes.
#
# Without "join", the first start creates a single-node store that only this machine can reach.
# For a cluster, follow /usr/share/doc/tiercel/operations/install.md BEFORE the first start.

# For a directory or a disk outside /mnt and /srv, see 'systemctl cat tiercel'.
data-dir: /var/lib/tiercel

# Mount points of the disks for content, owned by the user tiercel. Without any, content is stored in data-dir.
#disk: [/mnt/a, "/mnt/b,type=hdd"]

# For encryption at rest: the same file on every node, with owner root:tiercel and mode 0640.
#keyring: /etc/tiercel/keyring.yaml
