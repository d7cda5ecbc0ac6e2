// This module has no interface. Linking it has the effect that setup.c describes.
