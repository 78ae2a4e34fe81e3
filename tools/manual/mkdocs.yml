# build-site adds the navigation. Folders are relative to build/manual.
site_name: Fulmar
docs_dir: source
site_dir: site
use_directory_urls: false
theme:
  name: readthedocs
  highlightjs: false  # it would be loaded from another site
extra_css: [manual.css]
plugins: [search]
markdown_extensions:
  - toc: {permalink: true}
# Every page of docs/ must have a row in docs/README.md.
not_in_nav: |
  *.md
  !/docs/*.md
validation:
  omitted_files: warn
  absolute_links: warn
  anchors: warn
