// Linked into every binary with a static glibc, as in the images. Users copy such a binary into their own images.
//
// There, a static glibc would load the NSS modules that /etc/nsswitch.conf names, and crash unless they belong to the
// same glibc version. These two sources are built in.

#include <nss.h>

__attribute__((constructor)) static void use_built_in_host_lookup(void) {
    __nss_configure_lookup("hosts", "files dns");
}
