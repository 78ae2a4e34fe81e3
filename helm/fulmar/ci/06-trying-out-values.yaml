security: {open: true}
defaults:
  persistence: {enabled: false}
  antiAffinity: "off"
