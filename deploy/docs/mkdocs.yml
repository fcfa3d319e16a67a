# The settings of `make docs-site`. build_site.py adds the directories and the navigation.
site_name: Sluice
use_directory_urls: false
strict: true
theme:
  name: material
  font: false # the theme would load its fonts from another site
  features: [navigation.top, search.highlight]
  palette: { primary: blue grey, accent: teal }
extra: { generator: false }
markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify { kwds: { case: lower } } # the anchors that GitHub makes
