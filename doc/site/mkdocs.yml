# The settings of MkDocs.  doc/site/build adds the pages and the navigation.
site_name: txcoord
use_directory_urls: false # so that the pages can also be opened as files
theme:
  name: material
  font: false # the theme would load its fonts from another site
  palette: {primary: blue grey, accent: blue}
  features: [navigation.sections]
extra_css: [site.css]
plugins: [search]
markdown_extensions:
  - sane_lists
  - pymdownx.highlight
  - pymdownx.superfences
  - toc: {permalink: true}
